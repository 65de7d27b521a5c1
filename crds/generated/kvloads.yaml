# Generated from crds/src; `UPDATE=1 cargo test -p strata-crds` writes it anew.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: kvloads.strata.dev
spec:
  group: strata.dev
  names:
    categories:
    - strata
    kind: KVLoad
    plural: kvloads
    shortNames:
    - kvl
    singular: kvload
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .spec.table
      name: Table
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.problem.class
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[?(@.type=="Complete")].message
      name: Message
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Replaces a table of a running cluster by files in its bucket.
        properties:
          spec:
            description: |-
              Replaces all keys of a table with a data set that `strata-load build` wrote to the bucket. The table serves its old keys until the new data set is completely loaded. Clients never see a mix of old and new keys.

              A KVLoad runs only once, and ends as Complete or Failed. To cancel a load that has not replaced the table yet, delete the KVLoad or create a newer one for the same table. The spec is immutable.
            properties:
              clusterRef:
                description: The KVCluster to load into. It must have `spec.archive`.
                properties:
                  name:
                    description: Name of the object.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              path:
                description: Path of the data set, as passed to `strata-load build --path`. The path must be in the same bucket as the cluster's archive. The load only reads from this path, and you can delete the path once the load is Complete.
                maxLength: 512
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: 'spec.path is not a path: write names of letters, digits, ''.'', ''_'' and ''-'', with ''/'' between them, such as loads/features/monday'
                  rule: self.matches('^[A-Za-z0-9._-]+(/[A-Za-z0-9._-]+)*$')
              table:
                description: Name of the table to replace. The table must be listed in the KVCluster's `spec.tables`.
                maxLength: 63
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: 'spec.table is the default table, which cannot be replaced: declare a table in spec.tables of the KVCluster, and name that'
                  rule: self != 'default'
            required:
            - clusterRef
            - path
            - table
            type: object
            x-kubernetes-validations:
            - message: 'spec cannot be changed: a load runs once; create another KVLoad'
              rule: self == oldSelf
          status:
            description: Progress of a load.
            nullable: true
            properties:
              conditions:
                default: []
                description: The conditions `Complete` and `Failed`. Their messages show the progress.
                items:
                  description: Condition contains details for one aspect of the current state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition transitioned from one status to another. This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating details about the transition. This may be an empty string.
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation that the condition was set based upon. For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date with respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating the reason for the condition's last transition. Producers of specific condition types may define expected values and meanings for this field, and whether the values are considered a guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              endedAt:
                description: When the load completed or failed.
                format: date-time
                nullable: true
                type: string
              observedGeneration:
                default: 0
                description: The `metadata.generation` that this status describes.
                format: int64
                type: integer
              phase:
                default: Pending
                description: Phase of the load.
                enum:
                - Pending
                - Running
                - Waiting
                - Complete
                - Failed
                type: string
              problem:
                description: Why the load is waiting, or why it failed.
                nullable: true
                properties:
                  attempts:
                    description: Number of attempts so far.
                    format: int32
                    type: integer
                  class:
                    description: Error class of the problem, such as `AccessDenied`.
                    enum:
                    - AccessDenied
                    - NoSuchBucket
                    - NotFound
                    - Dns
                    - Tls
                    - ClockSkew
                    - Throttled
                    - Timeout
                    - Unreachable
                    - NotS3
                    - Damaged
                    - ForeignOwner
                    - ArchiveMissing
                    - CheckpointFailing
                    - ArchiveFailing
                    - VolumesBehind
                    - Forked
                    - SecretMissing
                    - InvalidCertificate
                    - CertificateExpiring
                    - InvalidUsers
                    - ReferenceMissing
                    - NodesSilent
                    - NoReadyPods
                    - ForeignStore
                    - AmbiguousBootstrap
                    - AmbiguousLineage
                    - BucketInUse
                    - NothingToRestore
                    - TargetBeyondEnd
                    - TargetTooEarly
                    - QuorumLost
                    - ShardsUnavailable
                    - ShardsLost
                    - StoreQuarantined
                    - ReplicaDamaged
                    - MachineGone
                    - UnderReplicated
                    - SecondZoneMissing
                    - DiskFull
                    - DiskSlow
                    - CopyTooSlow
                    - ReplicaStopped
                    - WrongVersion
                    - ObjectRejected
                    - NameConflict
                    - InvalidSchedule
                    - InvalidTable
                    - InvalidSplit
                    - InvalidDurability
                    - RecoveryRefused
                    - Superseded
                    - Internal
                    type: string
                  message:
                    description: What is wrong, and what to do about it.
                    type: string
                  retryable:
                    description: Whether the operator retries automatically.
                    type: boolean
                  since:
                    description: When the problem was first seen.
                    format: date-time
                    type: string
                required:
                - attempts
                - class
                - message
                - retryable
                - since
                type: object
            type: object
        required:
        - spec
        title: KVLoad
        type: object
    served: true
    storage: true
    subresources:
      status: {}
