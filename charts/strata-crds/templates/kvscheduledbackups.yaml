# Generated from crds/src; `UPDATE=1 cargo test -p strata-crds` writes it anew.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: kvscheduledbackups.strata.dev
spec:
  group: strata.dev
  names:
    categories:
    - strata
    kind: KVScheduledBackup
    plural: kvscheduledbackups
    shortNames:
    - kvsb
    singular: kvscheduledbackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .spec.schedule
      name: Schedule
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: State
      type: string
    - jsonPath: .status.backups
      name: Backups
      type: integer
    - description: Age of the newest complete backup.
      jsonPath: .status.newest.time
      name: Newest
      type: date
    - jsonPath: .status.conditions[?(@.type=="Rehearsed")].reason
      name: Rehearsal
      type: string
    - jsonPath: .status.nextRun
      name: Next
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Backups of a cluster by a schedule.
        properties:
          spec:
            description: |-
              Creates one KVBackup immediately, and further KVBackups on a cron schedule. It deletes its backups when they are older than `keepFor`.

              These backups have the label `strata.dev/schedule`. To keep a backup from expiring, remove that label from it. Deleting the KVScheduledBackup does not delete its backups.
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
                - message: 'spec.clusterRef cannot be changed: a schedule is for one cluster; create another KVScheduledBackup'
                  rule: self == oldSelf
              keepFor:
                description: 'How long each backup is kept. The operator never deletes the newest complete backup, or a backup that a KVRestore or a rehearsal needs. Default: the value that the schedule had last, or 720h for a new one.'
                maxLength: 20
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: 'spec.keepFor is not a time of 1m or more: write a whole number above zero with m or h, such as 168h'
                  rule: self.matches('^[1-9][0-9]*[mh]$')
              rehearsal:
                description: If set, a Job regularly restores a new backup into scratch space, and compares it with digests of the live cluster.
                nullable: true
                properties:
                  digestTimeout:
                    description: 'How long a backup waits for digests. Shards that have none by then are restored, but not compared. Default: 15m.'
                    maxLength: 20
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.rehearsal.digestTimeout is not a time of 1m or more: write a whole number above zero with m or h, such as 168h'
                      rule: self.matches('^[1-9][0-9]*[mh]$')
                  every:
                    description: 'Minimum time between two rehearsed backups. After a failure, the next backup is rehearsed. Default: 168h.'
                    maxLength: 20
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.rehearsal.every is not a time of 1m or more: write a whole number above zero with m or h, such as 168h'
                      rule: self.matches('^[1-9][0-9]*[mh]$')
                  maxAge:
                    description: 'The alert StrataRehearsalOverdue fires if no rehearsal has passed for this long. Default: `timeout`, plus twice the longer of `every` and the time between two backups.'
                    maxLength: 20
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.rehearsal.maxAge is not a time of 1m or more: write a whole number above zero with m or h, such as 168h'
                      rule: self.matches('^[1-9][0-9]*[mh]$')
                  podLabels:
                    additionalProperties:
                      type: string
                    description: Labels for the Job's pod, for example for a NetworkPolicy. Those below `strata.dev/` are ignored.
                    type: object
                  scratchClassName:
                    description: 'StorageClass of an ephemeral volume for the scratch space. Default: an emptyDir on the machine''s own disk.'
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  scratchSize:
                    description: 'Scratch space that the Job requests. Default: twice the largest checkpoint, plus 1Gi.'
                    maxLength: 20
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.rehearsal.scratchSize is not a size: write a whole number above zero with a unit, such as 20Gi'
                      rule: self.matches('^[1-9][0-9]*(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                  timeout:
                    description: 'A rehearsal that takes longer fails. Default: 12h.'
                    maxLength: 20
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.rehearsal.timeout is not a time of 1m or more: write a whole number above zero with m or h, such as 168h'
                      rule: self.matches('^[1-9][0-9]*[mh]$')
                type: object
              schedule:
                description: Cron expression with five fields, in UTC, such as `0 3 * * *`. If several scheduled times were missed, the operator makes only one backup to catch up.
                maxLength: 200
                type: string
              suspend:
                default: false
                description: 'If true, the schedule neither creates nor deletes backups. Default: false.'
                type: boolean
            required:
            - clusterRef
            - schedule
            type: object
          status:
            description: State of a schedule. It is computed from the KVBackups, so it stays current even while the cluster is down.
            nullable: true
            properties:
              backups:
                default: 0
                description: Number of complete backups.
                format: int64
                type: integer
              conditions:
                default: []
                description: The condition `Ready`. It is false if the schedule is invalid or suspended, or if the last backup is blocked or has failed. With `spec.rehearsal`, the condition `Rehearsed` says whether the last rehearsal passed.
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
              keepFor:
                description: The last value of `spec.keepFor`. It still applies if that field is removed.
                maxLength: 20
                nullable: true
                type: string
              lastRun:
                description: The last scheduled time for which a backup was created.
                format: date-time
                nullable: true
                type: string
              newest:
                description: The newest complete backup.
                nullable: true
                properties:
                  bytes:
                    description: Size of the backup in bytes.
                    format: int64
                    type: integer
                  name:
                    description: Name of the KVBackup.
                    type: string
                  time:
                    description: Point in time of the backup.
                    format: date-time
                    type: string
                required:
                - bytes
                - name
                - time
                type: object
              nextRun:
                description: The next scheduled time.
                format: date-time
                nullable: true
                type: string
              observedGeneration:
                default: 0
                description: The `metadata.generation` that this status describes.
                format: int64
                type: integer
              rehearsal:
                description: Results of rehearsals, if `spec.rehearsal` is set.
                nullable: true
                properties:
                  enabledAt:
                    description: When rehearsals were turned on.
                    format: date-time
                    nullable: true
                    type: string
                  job:
                    description: Name of the Job that is running.
                    nullable: true
                    type: string
                  last:
                    description: The last rehearsal that ended.
                    nullable: true
                    properties:
                      backup:
                        description: Name of the KVBackup.
                        type: string
                      durationSeconds:
                        description: How long the Job took, in seconds.
                        format: int64
                        type: integer
                      endedAt:
                        description: When the Job ended.
                        format: date-time
                        type: string
                      message:
                        description: The verdict. It names a damaged or missing object.
                        type: string
                      passed:
                        description: Whether the backup was restored, at least one shard was compared, and none differed.
                        type: boolean
                      reason:
                        description: '`Passed`, `PartlyCompared` or `NotCompared` if some or all shards had no usable digest, `Damaged`, or `NoVerdict`.'
                        type: string
                    required:
                    - backup
                    - durationSeconds
                    - endedAt
                    - message
                    - passed
                    - reason
                    type: object
                  lastPassed:
                    description: The last rehearsal that passed.
                    nullable: true
                    properties:
                      backup:
                        description: Name of the KVBackup.
                        type: string
                      durationSeconds:
                        description: How long the Job took, in seconds.
                        format: int64
                        type: integer
                      endedAt:
                        description: When the Job ended.
                        format: date-time
                        type: string
                      message:
                        description: The verdict. It names a damaged or missing object.
                        type: string
                      passed:
                        description: Whether the backup was restored, at least one shard was compared, and none differed.
                        type: boolean
                      reason:
                        description: '`Passed`, `PartlyCompared` or `NotCompared` if some or all shards had no usable digest, `Damaged`, or `NoVerdict`.'
                        type: string
                    required:
                    - backup
                    - durationSeconds
                    - endedAt
                    - message
                    - passed
                    - reason
                    type: object
                  maxAgeSeconds:
                    default: 0
                    description: '`spec.rehearsal.maxAge` or its default, in seconds.'
                    format: int64
                    type: integer
                type: object
            type: object
        required:
        - spec
        title: KVScheduledBackup
        type: object
        x-kubernetes-validations:
        - message: 'metadata.name becomes a label of the backups: choose one of at most 63 characters'
          rule: size(self.metadata.name) <= 63
    served: true
    storage: true
    subresources:
      status: {}
