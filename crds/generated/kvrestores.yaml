# Generated from crds/src; `UPDATE=1 cargo test -p strata-crds` writes it anew.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: kvrestores.strata.dev
spec:
  group: strata.dev
  names:
    categories:
    - strata
    kind: KVRestore
    plural: kvrestores
    shortNames:
    - kvr
    singular: kvrestore
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.mode
      name: Mode
      type: string
    - jsonPath: .status.cluster
      name: Cluster
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.problem.class
      name: Reason
      type: string
    - jsonPath: .status.percent
      name: Percent
      type: integer
    - jsonPath: .status.plan.reachable
      name: Reaches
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
        description: A restore of a cluster from a bucket, or the plan of one.
        properties:
          spec:
            description: |-
              Restores the latest or an earlier state of a cluster from a bucket into a new KVCluster. In mode Plan, it only reports what a restore would do.

              The new KVCluster refers to it with `spec.bootstrap.restoreRef`. The source archive is only read. Runs once, and stays Complete or Failed.
            properties:
              mode:
                description: Whether to restore, or only to plan it. Immutable.
                enum:
                - NewCluster
                - Plan
                type: string
                x-kubernetes-validations:
                - message: 'spec.mode cannot be changed: create another KVRestore'
                  rule: self == oldSelf
              onTargetBeyondEnd:
                default: Fail
                description: 'What to do if the archive ends before the target time, or the log of the target backup has a gap. Decided before any data is fetched. Default: Fail. Immutable.'
                enum:
                - Fail
                - RestoreToLatest
                type: string
                x-kubernetes-validations:
                - message: 'spec.onTargetBeyondEnd cannot be changed: create another KVRestore'
                  rule: self == oldSelf
              source:
                description: What to restore from. Immutable.
                properties:
                  incarnation:
                    description: 'Incarnation to restore, as shown in `status.incarnation` of the source KVCluster. Set it only when the status reports AmbiguousLineage. Default: the latest incarnation.'
                    maxLength: 16
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.source.incarnation is not an id: copy the 16 hexadecimal digits from status.incarnation'
                      rule: self.matches('^[0-9a-f]{16}$')
                  objectStoreRef:
                    description: KVObjectStore of the bucket.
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
                    description: 'Path in the bucket: the cluster''s `spec.archive.path`, by default its `NAMESPACE/NAME`.'
                    maxLength: 512
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.source.path is not a path: write names of letters, digits, ''.'', ''_'' and ''-'', with ''/'' between them, such as shop/orders'
                      rule: self.matches('^[A-Za-z0-9._-]+(/[A-Za-z0-9._-]+)*$')
                required:
                - objectStoreRef
                - path
                type: object
                x-kubernetes-validations:
                - message: 'spec.source cannot be changed: create another KVRestore'
                  rule: self == oldSelf
              target:
                default:
                  type: Latest
                description: Which state to restore. Immutable.
                properties:
                  backup:
                    description: 'For type Backup: the name of a Complete KVBackup in this namespace. If there is no such object, the name is looked up among the backups recorded in the bucket.'
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  time:
                    description: 'For type Time: a time with its zone, such as `2026-03-01T12:00:00Z`. Writes before it are restored, later ones are not.'
                    format: date-time
                    nullable: true
                    type: string
                  type:
                    default: Latest
                    description: 'How the state is chosen. Default: Latest.'
                    enum:
                    - Latest
                    - Backup
                    - Time
                    type: string
                type: object
                x-kubernetes-validations:
                - fieldPath: .time
                  message: 'spec.target.time belongs to spec.target.type Time, and only to it: set both or neither'
                  rule: has(self.time) == (self.type == 'Time')
                - fieldPath: .backup
                  message: 'spec.target.backup belongs to spec.target.type Backup, and only to it: set both or neither'
                  rule: has(self.backup) == (self.type == 'Backup')
                - message: 'spec.target cannot be changed: create another KVRestore'
                  rule: self == oldSelf
            required:
            - mode
            - source
            type: object
          status:
            description: Progress of a restore.
            nullable: true
            properties:
              bytesDone:
                default: 0
                description: Bytes fetched so far by all replicas together.
                format: int64
                type: integer
              cluster:
                description: The KVCluster that receives the data.
                nullable: true
                type: string
              conditions:
                default: []
                description: The conditions `Complete` (the cluster serves), `Independent` (the cluster no longer needs its source) and `Failed`.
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
                description: When the restore completed or failed.
                format: date-time
                nullable: true
                type: string
              expectedEnd:
                description: Expected end of the restore, at the current speed.
                format: date-time
                nullable: true
                type: string
              observedGeneration:
                default: 0
                description: The `metadata.generation` that this status describes.
                format: int64
                type: integer
              percent:
                default: 0
                description: Bytes fetched, in percent of all bytes to fetch.
                format: int32
                type: integer
              phase:
                default: Pending
                description: Phase of the restore.
                enum:
                - Pending
                - Running
                - Waiting
                - Complete
                - Failed
                type: string
              plan:
                description: What the restore fetches and which time it reaches. Known before any data is fetched.
                nullable: true
                properties:
                  checkpointBytes:
                    default: 0
                    description: Size of the checkpoints in bytes, without counting replicas.
                    format: int64
                    type: integer
                  gaps:
                    default: []
                    description: Parts of the log that are missing before the target time, one sentence each.
                    items:
                      type: string
                    type: array
                  logBytes:
                    default: 0
                    description: Size of the log to replay after them in bytes, without counting replicas.
                    format: int64
                    type: integer
                  parent:
                    default: ''
                    description: The incarnation that is restored.
                    type: string
                  reachable:
                    description: The time of the last write that is restored. It is before the target if nothing was written in between.
                    format: date-time
                    nullable: true
                    type: string
                  shards:
                    default: 0
                    description: Number of shards.
                    format: int32
                    type: integer
                type: object
              problem:
                description: Why the restore is waiting, or why it failed.
                nullable: true
                properties:
                  attempts:
                    description: Number of attempts so far.
                    format: int32
                    type: integer
                  class:
                    description: Class of the problem.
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
                    - UnderReplicated
                    - DiskFull
                    - DiskSlow
                    - CopyTooSlow
                    - ReplicaStopped
                    - WrongVersion
                    - ObjectRejected
                    - InvalidSchedule
                    - InvalidTable
                    - Superseded
                    - Internal
                    type: string
                  message:
                    description: What is wrong, and what to do about it.
                    type: string
                  retryable:
                    description: Whether the operator tries again by itself.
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
              sourceUnusedSince:
                description: When the restored cluster stopped depending on its source. The source keeps the restored data for one more day.
                format: date-time
                nullable: true
                type: string
              startedAt:
                description: Start time.
                format: date-time
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: KVRestore
        type: object
    served: true
    storage: true
    subresources:
      status: {}
