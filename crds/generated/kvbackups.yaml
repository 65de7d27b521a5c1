# Generated from crds/src; `UPDATE=1 cargo test -p strata-crds` writes it anew.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: kvbackups.strata.dev
spec:
  group: strata.dev
  names:
    categories:
    - strata
    kind: KVBackup
    plural: kvbackups
    shortNames:
    - kvb
    singular: kvbackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.problem.class
      name: Reason
      type: string
    - description: Age of the state that the backup holds.
      jsonPath: .status.time
      name: Moment
      type: date
    - jsonPath: .status.shards
      name: Shards
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.problem.message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A backup of a cluster, kept in its bucket.
        properties:
          spec:
            description: |-
              A backup of a cluster at one point in time. It is stored in the cluster's bucket, and consists of a checkpoint of every shard and the log written after those checkpoints.

              A KVBackup runs only once, and ends as Complete or Failed. Its files are under the cluster's own path in the bucket. The backup therefore survives the loss of the cluster, but not the loss of the bucket.
            properties:
              clusterRef:
                description: The KVCluster to back up. It must have `spec.archive`. Immutable.
                properties:
                  name:
                    description: Name of the object.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - name
                type: object
                x-kubernetes-validations:
                - message: 'spec.clusterRef cannot be changed: a backup is of one cluster; create another KVBackup'
                  rule: self == oldSelf
            required:
            - clusterRef
            type: object
          status:
            description: Progress of a backup.
            nullable: true
            properties:
              bytesTotal:
                default: 0
                description: Size of the backup in bytes. A restore downloads this amount once per replica.
                format: int64
                type: integer
              checkpoints:
                default: []
                description: The checkpoint of each shard, sorted by shard id.
                items:
                  description: A checkpoint that belongs to a backup.
                  properties:
                    bytes:
                      default: 0
                      description: Size of the checkpoint's files in bytes.
                      format: int64
                      type: integer
                    endForkEpoch:
                      description: Which history of the shard `endIndex` belongs to. Each forced recovery begins a new one.
                      format: int64
                      nullable: true
                      type: integer
                    endIndex:
                      description: No write of the backup comes after this index of the shard's log. Set from feature level 10 on.
                      format: int64
                      nullable: true
                      type: integer
                    lastWriteMillis:
                      default: 0
                      description: The checkpoint holds the state of its shard as of this time, in milliseconds since the Unix epoch.
                      format: int64
                      type: integer
                    number:
                      default: 0
                      description: Sequence number of the checkpoint. The JSON file that describes the checkpoint in the bucket is named after this number.
                      format: int64
                      type: integer
                    shard:
                      default: ''
                      description: Id of the shard.
                      type: string
                  type: object
                type: array
              conditions:
                default: []
                description: The conditions `Complete` and `Failed`, and `LacksColdValues` if a clone could not copy some from its source.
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
              digests:
                description: Digests of the live shards, for a rehearsal. They are taken if the backup has the annotation `strata.dev/digest-timeout`.
                items:
                  description: The digest of a live shard, taken between its checkpoint and the time of the backup.
                  properties:
                    index:
                      default: 0
                      description: Index of the log entry at which the digest was taken.
                      format: int64
                      type: integer
                    sha256:
                      default: ''
                      description: SHA-256 of all records of the shard.
                      type: string
                    shard:
                      default: ''
                      description: Id of the shard.
                      type: string
                    timeMillis:
                      default: 0
                      description: Time of that entry, in milliseconds since the Unix epoch.
                      format: int64
                      type: integer
                  type: object
                type: array
              digestsStartedAt:
                description: When the backup began to wait for digests.
                format: date-time
                nullable: true
                type: string
              endedAt:
                description: When the backup completed or failed.
                format: date-time
                nullable: true
                type: string
              incarnation:
                description: The cluster's `status.incarnation` when the backup was made.
                nullable: true
                type: string
              objectStore:
                description: KVObjectStore of the bucket that holds the backup.
                nullable: true
                type: string
              observedGeneration:
                default: 0
                description: The `metadata.generation` that this status describes.
                format: int64
                type: integer
              path:
                description: Path in the bucket under which the backup is stored.
                nullable: true
                type: string
              phase:
                default: Pending
                description: Phase of the backup.
                enum:
                - Pending
                - Running
                - Waiting
                - Complete
                - Failed
                type: string
              problem:
                description: Why the backup is waiting, or why it failed.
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
              shards:
                description: Number of shards whose checkpoint has been uploaded, out of all shards, such as `16/16`.
                nullable: true
                type: string
              startedAt:
                description: Start time.
                format: date-time
                nullable: true
                type: string
              time:
                description: Point in time of the backup. Every write acknowledged before this time is included.
                format: date-time
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: KVBackup
        type: object
    served: true
    storage: true
    subresources:
      status: {}
