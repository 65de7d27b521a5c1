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
              Restores a cluster's archive from a bucket into a new KVCluster. You can restore the latest state or an earlier one. In mode `Plan`, the KVRestore only reports what a restore would do.

              The new KVCluster names the KVRestore in `spec.bootstrap.restoreRef`. A restore leaves the data in the source archive unchanged. A KVRestore runs only once, and ends as Complete or Failed.
            properties:
              mode:
                description: '`NewCluster` restores the data into a new KVCluster. `Plan` only reports in `status.plan` what a restore would do. Immutable.'
                enum:
                - NewCluster
                - Plan
                type: string
                x-kubernetes-validations:
                - message: 'spec.mode cannot be changed: create another KVRestore'
                  rule: self == oldSelf
              onTargetBeyondEnd:
                default: Fail
                description: 'What to do if the target cannot be reached. This happens when the archive ends before the target time, or when the log of the target backup has a gap. `Fail` stops the restore, and `RestoreToLatest` restores as much as possible. The check happens before any data is downloaded. Default: Fail. Immutable.'
                enum:
                - Fail
                - RestoreToLatest
                type: string
                x-kubernetes-validations:
                - message: 'spec.onTargetBeyondEnd cannot be changed: create another KVRestore'
                  rule: self == oldSelf
              source:
                description: The archive to restore from. Immutable.
                properties:
                  incarnation:
                    description: 'Id of the incarnation to restore, from `status.incarnation` of the source KVCluster. A cluster starts a new incarnation each time it is restored. Set this field only if a restore reports the error `AmbiguousLineage`. Default: the latest incarnation.'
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
                    description: Path of the archive in the bucket. This is the source cluster's `spec.archive.path`, which defaults to `NAMESPACE/NAME`.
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
                    description: Name of the backup to restore if `type` is `Backup`. Normally this is a Complete KVBackup in the same namespace. If no KVBackup has this name, the operator looks for the name among the backups recorded in the bucket.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  time:
                    description: Point in time to restore if `type` is `Time`, such as `2026-03-01T12:00:00Z`. The value must include a time zone. Only writes made before this time are restored.
                    format: date-time
                    nullable: true
                    type: string
                  type:
                    default: Latest
                    description: '`Latest` restores all that the bucket has of each shard. `Consistent` ends at the newest time that all shards reach, so no transaction across shards is torn. `Backup` restores a named backup, and `Time` the state at a given time. Default: Latest.'
                    enum:
                    - Latest
                    - Backup
                    - Time
                    - Consistent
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
                description: The conditions `Complete`, `Independent` and `Failed`. `Complete` means that the restored cluster serves clients. `Independent` means that the cluster no longer needs the source archive. `SourceTrimmed` appears while the cluster misses objects of a state that the source no longer keeps.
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
                description: Estimated time at which the restore will finish, based on the current speed.
                format: date-time
                nullable: true
                type: string
              hold:
                description: The entry to add to `spec.archive.holds` of the source KVCluster, if that is in another namespace or Kubernetes cluster. It has no effect until you do.
                nullable: true
                properties:
                  backup:
                    description: Name of a backup that stays in the bucket, even if its KVBackup is deleted.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  expires:
                    description: When the hold ends, such as `2026-03-08T12:00:00Z`.
                    format: date-time
                    type: string
                  incarnation:
                    description: Id of the incarnation that is read, for the same purpose. By default, the current one.
                    maxLength: 16
                    nullable: true
                    type: string
                  name:
                    description: Who needs the archive, such as `staging/orders`.
                    maxLength: 320
                    minLength: 1
                    type: string
                  time:
                    description: Time of the state that is read. It only serves to tell whether the hold came too late.
                    format: date-time
                    nullable: true
                    type: string
                required:
                - expires
                - name
                type: object
                x-kubernetes-validations:
                - message: 'a hold must expire after its time, and before the year 3000: correct expires'
                  rule: self.expires < timestamp('3000-01-01T00:00:00Z') && (!has(self.time) || self.time < self.expires)
              observedGeneration:
                default: 0
                description: The `metadata.generation` that this status describes.
                format: int64
                type: integer
              percent:
                default: 0
                description: Progress of the download, in percent.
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
                description: How much data the restore downloads, and which point in time it reaches. The operator computes this plan before any data is downloaded.
                nullable: true
                properties:
                  checkpointBytes:
                    default: 0
                    description: Size of the checkpoints in bytes, for one replica of each shard.
                    format: int64
                    type: integer
                  gaps:
                    default: []
                    description: Ranges of the log before the target time that are missing from the archive. Each entry describes one gap.
                    items:
                      type: string
                    type: array
                  logBytes:
                    default: 0
                    description: Size of the log that is replayed after the checkpoints, in bytes, for one replica of each shard.
                    format: int64
                    type: integer
                  parent:
                    default: ''
                    description: The `status.incarnation` of the source cluster whose data is restored.
                    type: string
                  reachable:
                    description: The restore gives the state as of this time. This is earlier than the target time if nothing was written just before the target time. It is absent if nothing was ever written.
                    format: date-time
                    nullable: true
                    type: string
                  shards:
                    default: 0
                    description: Number of shards.
                    format: int32
                    type: integer
                  torn:
                    description: 'In a table with `transactions: Table`, the archives of the shards end at different times. A transaction from this interval may be restored in only some of its shards. The target `Consistent` ends before it. Absent if there is no such interval. Once a cluster restores, this is its `status.torn`, which lies later if the source has gone on since the plan was made.'
                    nullable: true
                    properties:
                      from:
                        description: The newest time that all shards reach.
                        format: date-time
                        type: string
                      to:
                        description: The time of the last write that is restored.
                        format: date-time
                        type: string
                    required:
                    - from
                    - to
                    type: object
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
              sourceUnusedSince:
                description: Since when no cluster has needed the source archive for this restore. A source in the same namespace keeps the target for one day after this time, or for as long as a restore of a time, backup or incarnation waits for its cluster.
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
