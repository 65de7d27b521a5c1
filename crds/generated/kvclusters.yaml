# Generated from crds/src; `UPDATE=1 cargo test -p strata-crds` writes it anew.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: kvclusters.strata.dev
spec:
  group: strata.dev
  names:
    categories:
    - strata
    kind: KVCluster
    plural: kvclusters
    shortNames:
    - kvc
    singular: kvcluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - description: Storage nodes that answer the operator, out of spec.nodes.
      jsonPath: .status.nodesReady
      name: Nodes
      type: string
    - description: Shards with fewer working replicas than spec.replicationFactor.
      jsonPath: .status.shards.underReplicated
      name: Degraded
      type: integer
    - description: Age of the newest state that can be restored from the bucket alone.
      jsonPath: .status.recovery.latest
      name: Recoverable
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A replicated key-value cluster that speaks the Redis protocol.
        properties:
          spec:
            description: |-
              A key-value cluster that speaks the Redis protocol. Its keys are divided into shards, each replicated by Raft on several storage nodes, and archived in an S3 bucket if `spec.archive` is set.

              If everything but the bucket is lost, applying the same manifest again restores the data.
            properties:
              archive:
                description: Continuous archive of the log, and checkpoints, in an S3 bucket. Without it, data that was on lost volumes is gone. Can be set only when the cluster is created.
                nullable: true
                properties:
                  flushInterval:
                    default: 1s
                    description: 'Longest time that committed writes are collected before they are uploaded. If all volumes are lost, about this much is lost too. Between 10ms and 60s. Default: 1s.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.archive.flushInterval is not a duration: write a whole number above zero with ms, s, m or h, such as 60s'
                      rule: self.matches('^[1-9][0-9]*(ms|s|m|h)$')
                  localLogBound:
                    description: 'How much log that is not archived yet a node keeps on its volume while the bucket cannot be written, such as `5Gi`. Beyond it, `onStoreDown` applies. At most half of `spec.storage.size`. Default: a quarter of it, but not less than `spec.limits.log`.'
                    maxLength: 20
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.archive.localLogBound is not a size: write a whole number above zero with a unit, such as 20Gi'
                      rule: self.matches('^[1-9][0-9]*(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                  objectStoreRef:
                    description: KVObjectStore that describes the bucket. Immutable; the credentials in its Secret can be changed.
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
                    - message: 'spec.archive.objectStoreRef cannot be changed: to move the archive, copy the bucket and then change the endpoint of the KVObjectStore'
                      rule: self == oldSelf
                  onStoreDown:
                    default: KeepThenRefuseWrites
                    description: 'What happens when a node has `localLogBound` of log that is not archived. Default: KeepThenRefuseWrites.'
                    enum:
                    - KeepThenRefuseWrites
                    - KeepThenDrop
                    type: string
                  path:
                    description: 'Path in the bucket under which everything of this cluster is stored. No other cluster may use it. Default: `NAMESPACE/NAME` of this object, so that the same manifest finds its data again. Immutable.'
                    maxLength: 512
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.archive.path is not a path: write names of letters, digits, ''.'', ''_'' and ''-'', with ''/'' between them, such as shop/orders'
                      rule: self.matches('^[A-Za-z0-9._-]+(/[A-Za-z0-9._-]+)*$')
                  retention:
                    description: 'For how long every moment can be restored, at least 24h, such as `168h`. What only older moments need is removed from the bucket; what a KVBackup needs stays as long as that exists. Default: nothing is removed.'
                    maxLength: 20
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.archive.retention is not a time of 24h or more: write a whole number of hours with h, such as 168h'
                      rule: self.matches('^(2[4-9]|[3-9][0-9]|[1-9][0-9]{2,5})h$')
                required:
                - objectStoreRef
                type: object
                x-kubernetes-validations:
                - fieldPath: .path
                  message: 'spec.archive.path cannot be changed: restore the old path, or create a new cluster and restore into it'
                  rule: has(self.path) == has(oldSelf.path) && (!has(self.path) || self.path == oldSelf.path)
              auth:
                description: 'Authentication of clients. Default: none, every client is accepted.'
                nullable: true
                properties:
                  passwordSecretRef:
                    description: Secret entry with the password of the user `default`.
                    properties:
                      key:
                        default: password
                        description: 'Entry of the Secret. Default: password.'
                        maxLength: 253
                        minLength: 1
                        type: string
                      name:
                        description: Name of the Secret.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                required:
                - passwordSecretRef
                type: object
              balance:
                default:
                  leaders:
                    tolerance: 1
                  rate: 100Mi
                description: When shard leaders are moved between the nodes.
                properties:
                  leaders:
                    default:
                      tolerance: 1
                    description: Distribution of shard leaders, which do most of the work.
                    properties:
                      tolerance:
                        default: 1
                        description: 'How many shard leaders a node may have more or fewer than its even share before leaders are moved. Default: 1.'
                        format: int32
                        maximum: 1024.0
                        minimum: 1.0
                        type: integer
                    type: object
                  rate:
                    default: 100Mi
                    description: 'How many bytes a second each node sends at most while replicas are copied to other nodes, for balance and for repair, at least 1M. Checkpoints and backups share this rate. Less spares clients, more shortens the time without a lost replica. A change applies at once, without a restart. Default: 100Mi.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.balance.rate is not a rate of 1M or more: write a whole number above zero with M, Mi, G or Gi, such as 100Mi'
                      rule: self.matches('^[1-9][0-9]*(Mi|Gi|Ti|M|G|T)$')
                type: object
              bootstrap:
                default:
                  attachFirst: false
                  lostVolumes: []
                  policy: RestoreIfExists
                description: Where the data of a new cluster comes from. Has no effect once the cluster has started.
                properties:
                  attachFirst:
                    default: false
                    description: 'Whether a restore serves before its large files have arrived. A command that needs one waits for it, and fails with LOADING after 5 s. Otherwise every file is fetched and checked first. Default: false.'
                    type: boolean
                  lostVolumes:
                    default: []
                    description: Pods whose volumes are lost for good, such as `orders-a-0`. A new cluster waits until every pod has reported what its volume holds; it does not wait for these.
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                    maxItems: 256
                    type: array
                    x-kubernetes-list-type: set
                  policy:
                    default: RestoreIfExists
                    description: 'Whether to start empty or from the bucket if all volumes are new. Volumes that hold data of the cluster are always used first. Default: RestoreIfExists.'
                    enum:
                    - InitOnly
                    - RestoreOnly
                    - RestoreIfExists
                    type: string
                  restoreRef:
                    description: 'KVRestore of mode NewCluster that says what to restore. Default: the latest state under the cluster''s own path in the bucket.'
                    nullable: true
                    properties:
                      name:
                        description: Name of the object.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                type: object
                x-kubernetes-validations:
                - fieldPath: .restoreRef
                  message: 'spec.bootstrap.restoreRef contradicts spec.bootstrap.policy InitOnly: remove it, or choose RestoreOnly'
                  rule: '!has(self.restoreRef) || self.policy != ''InitOnly'''
              checkpoint:
                default:
                  interval: 6h
                description: Checkpoints in the archive. A restore reads the last checkpoint of each shard and replays the log that follows it.
                properties:
                  interval:
                    default: 6h
                    description: 'Longest time between two checkpoints of a shard that was written to. Shorter makes restores faster and uploads more. Default: 6h.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.checkpoint.interval is not a duration: write a whole number above zero with ms, s, m or h, such as 60s'
                      rule: self.matches('^[1-9][0-9]*(ms|s|m|h)$')
                type: object
              deletionPolicy:
                default:
                  volumes: Retain
                description: What is deleted together with this object. The archive in the bucket is always kept.
                properties:
                  volumes:
                    default: Retain
                    description: 'What happens to the volumes. Default: Retain.'
                    enum:
                    - Retain
                    - Delete
                    type: string
                type: object
              image:
                description: 'Container image of the storage nodes. Default: the repository of the operator''s own image, with `spec.version` as the tag.'
                maxLength: 512
                minLength: 1
                nullable: true
                type: string
              leases:
                default: true
                description: 'Whether the leader of a shard answers reads without asking the other replicas, for 300 ms after a majority last confirmed it. Reads are linearizable either way, and several times cheaper with leases. Set it to false where a virtual machine can be paused without its clocks catching up. A change restarts the nodes one by one. Default: true.'
                type: boolean
              limits:
                default:
                  blockCache: 128Mi
                  connections: 10000
                  diskReserve: 256Mi
                  log: 512Mi
                  writeBuffer: 64Mi
                description: Limits that each storage node keeps by itself. A change restarts the nodes one by one.
                properties:
                  blockCache:
                    default: 128Mi
                    description: 'Size of RocksDB''s block cache, which all shards of a node share. Default: 128Mi.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.limits.blockCache is not a size: write a whole number above zero with a unit, such as 20Gi'
                      rule: self.matches('^[1-9][0-9]*(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                  connections:
                    default: 10000
                    description: 'Maximum number of client connections of a node, on both ports together. Default: 10000.'
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    type: integer
                  diskReserve:
                    default: 256Mi
                    description: 'Free disk space below which a node rejects writes that add data; deletes still work. Default: 256Mi.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.limits.diskReserve is not a size: write a whole number above zero with a unit, such as 20Gi'
                      rule: self.matches('^[1-9][0-9]*(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                  log:
                    default: 512Mi
                    description: 'Size of a node''s Raft log on disk above which the node flushes memtables so that the log can be truncated. Entries that are not archived yet are kept beyond it, up to `archive.localLogBound`. Default: 512Mi.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.limits.log is not a size: write a whole number above zero with a unit, such as 20Gi'
                      rule: self.matches('^[1-9][0-9]*(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                  writeBuffer:
                    default: 64Mi
                    description: 'Total size of RocksDB''s memtables on a node. Default: 64Mi.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.limits.writeBuffer is not a size: write a whole number above zero with a unit, such as 20Gi'
                      rule: self.matches('^[1-9][0-9]*(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                type: object
              networkPolicy:
                default:
                  enabled: true
                description: Which pods may connect to the storage nodes.
                properties:
                  enabled:
                    default: true
                    description: 'Whether the operator creates a NetworkPolicy: any pod may connect to the ports for clients, probes and metrics, and only storage nodes and the operator to the internal ones. If false, the operator deletes the policy that it created. Default: true.'
                    type: boolean
                type: object
              nodes:
                description: 'Number of storage nodes; each is a pod with a volume. They are distributed evenly over `spec.zones`. Can be changed at any time, also with `kubectl scale`: new nodes get replicas of existing shards, and nodes that are no longer needed are removed, with their volumes, once their replicas have been moved.'
                format: int32
                maximum: 256.0
                minimum: 1.0
                type: integer
              podTemplate:
                default:
                  annotations: {}
                  imagePullPolicy: IfNotPresent
                  imagePullSecrets: []
                  labels: {}
                  nodeSelector: {}
                  tolerations: []
                description: Additions to the pods of the storage nodes. A change restarts the nodes one by one.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Additional annotations. Changing one is a way to restart all nodes one by one.
                    type: object
                  imagePullPolicy:
                    default: IfNotPresent
                    description: 'When the image is pulled. Default: IfNotPresent.'
                    enum:
                    - Always
                    - IfNotPresent
                    - Never
                    type: string
                  imagePullSecrets:
                    default: []
                    description: Secrets with the credentials for pulling the image.
                    items:
                      description: Another object of this namespace, by name.
                      properties:
                        name:
                          description: Name of the object.
                          maxLength: 253
                          minLength: 1
                          type: string
                      required:
                      - name
                      type: object
                    maxItems: 8
                    type: array
                  labels:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Additional labels.
                    type: object
                  nodeSelector:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Labels that a machine must have to run the pods.
                    type: object
                  priorityClassName:
                    description: 'PriorityClass of the pods. Default: that of the Kubernetes cluster.'
                    nullable: true
                    type: string
                  tolerations:
                    default: []
                    description: Taints of machines that the pods tolerate.
                    items:
                      description: The pod this Toleration is attached to tolerates any taint that matches the triple <key,value,effect> using the matching operator <operator>.
                      properties:
                        effect:
                          description: Effect indicates the taint effect to match. Empty means match all taint effects. When specified, allowed values are NoSchedule, PreferNoSchedule and NoExecute.
                          type: string
                        key:
                          description: Key is the taint key that the toleration applies to. Empty means match all taint keys. If the key is empty, operator must be Exists; this combination means to match all values and all keys.
                          type: string
                        operator:
                          description: Operator represents a key's relationship to the value. Valid operators are Exists and Equal. Defaults to Equal. Exists is equivalent to wildcard for value, so that a pod can tolerate all taints of a particular category.
                          type: string
                        tolerationSeconds:
                          description: TolerationSeconds represents the period of time the toleration (which must be of effect NoExecute, otherwise this field is ignored) tolerates the taint. By default, it is not set, which means tolerate the taint forever (do not evict). Zero and negative values will be treated as 0 (evict immediately) by the system.
                          format: int64
                          type: integer
                        value:
                          description: Value is the taint value the toleration matches to. If the operator is Exists, the value should be empty, otherwise just a regular string.
                          type: string
                      type: object
                    maxItems: 32
                    type: array
                type: object
              reads:
                default:
                  maxStaleness: 5s
                  plainPort: Leaders
                description: Reads from followers.
                properties:
                  maxStaleness:
                    default: 5s
                    description: 'How old the data may be that a follower returns. If the follower cannot prove that it is younger, it returns an error. Has no effect with `leases: false`: then only leaders answer. A change restarts the nodes one by one. Default: 5s.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.reads.maxStaleness is not a duration: write a whole number above zero with ms, s, m or h, such as 60s'
                      rule: self.matches('^[1-9][0-9]*(ms|s|m|h)$')
                  plainPort:
                    default: Leaders
                    description: 'Who answers reads of clients on the plain port, 6379. Followers have no effect with `leases: false`. A change restarts the nodes one by one. Default: Leaders.'
                    enum:
                    - Leaders
                    - Followers
                    type: string
                type: object
              repair:
                default:
                  after: 10m
                description: When the replicas of a node that does not respond are created anew on other nodes.
                properties:
                  after:
                    default: 10m
                    description: 'How long a majority of the nodes must not have heard a node before its replicas are created on other nodes, at least 1m. A node that returns earlier keeps its replicas. Replicas on lost volumes are replaced at once. Default: 10m.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.repair.after is not a duration: write a whole number above zero with ms, s, m or h, such as 60s'
                      rule: self.matches('^[1-9][0-9]*(ms|s|m|h)$')
                type: object
              replicationFactor:
                default: 3
                description: 'Number of replicas of each shard, an odd number. 3 replicas tolerate the loss of one, 5 of two; with 1, a lost volume loses data that is not in the archive. Can be changed at any time: replicas are added or removed while the cluster serves. Default: 3.'
                format: int32
                maximum: 9.0
                minimum: 1.0
                type: integer
                x-kubernetes-validations:
                - message: 'spec.replicationFactor must be odd: an even number survives no more losses than the odd one below it; choose 1, 3 or 5'
                  rule: self % 2 == 1
              resources:
                default:
                  limits: {}
                  requests: {}
                description: CPU and memory of each storage node. A change restarts the nodes one by one.
                properties:
                  limits:
                    default: {}
                    description: What each pod can use at most. A node that exceeds its memory limit is killed; it needs more than `limits.blockCache` and `limits.writeBuffer` together.
                    properties:
                      cpu:
                        description: 'CPU cores, such as `2` or `500m`. Default: not set.'
                        maxLength: 20
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: 'cpu is not a quantity: write a number with or without a unit, such as 2, 500m or 8Gi'
                          rule: isQuantity(self)
                      memory:
                        description: 'Memory, such as `8Gi`. Default: not set.'
                        maxLength: 20
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: 'memory is not a quantity: write a number with or without a unit, such as 2, 500m or 8Gi'
                          rule: isQuantity(self)
                    type: object
                  requests:
                    default: {}
                    description: What Kubernetes reserves for each pod when it schedules it.
                    properties:
                      cpu:
                        description: 'CPU cores, such as `2` or `500m`. Default: not set.'
                        maxLength: 20
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: 'cpu is not a quantity: write a number with or without a unit, such as 2, 500m or 8Gi'
                          rule: isQuantity(self)
                      memory:
                        description: 'Memory, such as `8Gi`. Default: not set.'
                        maxLength: 20
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: 'memory is not a quantity: write a number with or without a unit, such as 2, 500m or 8Gi'
                          rule: isQuantity(self)
                    type: object
                type: object
              shards:
                default: 16
                description: 'Number of shards that the keys are divided into, at most 512. Default: 16. Immutable.'
                format: int32
                type: integer
                x-kubernetes-validations:
                - message: 'spec.shards is out of bounds: choose between 1 and 512, 16 if in doubt'
                  rule: self >= 1 && self <= 512
                - message: 'spec.shards cannot be changed: this version cannot split shards; create a new cluster and restore into it'
                  rule: self == oldSelf
              slots:
                default: All
                description: 'How keys are spread over the 16,384 slots of Redis Cluster, which the shards divide among them. Default: All. Immutable; a restored cluster keeps the layout of its source.'
                enum:
                - All
                - One
                type: string
                x-kubernetes-validations:
                - message: 'spec.slots cannot be changed: create a new cluster, and copy the data into it by Redis clients'
                  rule: self == oldSelf
              storage:
                description: Volume of each storage node.
                properties:
                  className:
                    description: 'StorageClass of the volumes. Default: the default class of the Kubernetes cluster. Immutable.'
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  size:
                    description: 'Size of each volume, such as `20Gi`. Can be raised if the storage class has `allowVolumeExpansion`: the volumes grow while the nodes keep running. If Kubernetes rejects the new size, the condition `Degraded` says why, and the old size can be set again.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.storage.size is not a size: write a whole number above zero with a unit, such as 20Gi'
                      rule: self.matches('^[1-9][0-9]*(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                required:
                - size
                type: object
                x-kubernetes-validations:
                - fieldPath: .className
                  message: 'spec.storage.className cannot be changed: volumes keep their class; create a new cluster and restore into it'
                  rule: has(self.className) == has(oldSelf.className) && (!has(self.className) || self.className == oldSelf.className)
              tables:
                default: []
                description: 'Tables beside the default one, which `spec.shards`, `spec.slots` and `spec.replicationFactor` describe. A client sees the table of the user it authenticates as. Tables are added, changed and dropped without a restart. Default: none.'
                items:
                  description: A keyspace with its own shards, replicas, users, channels and functions.
                  properties:
                    name:
                      description: Name of the table, and of its user.
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: 'spec.tables[].name is not a name of a table: write lowercase letters, digits and ''-'', and not default, which every cluster has'
                        rule: self != 'default' && self.matches('^[a-z0-9][-a-z0-9]*$')
                    passwordSecretRef:
                      description: 'Secret entry with the password of a user who has the table''s name, and may do everything in it but administer the cluster. A new password applies within seconds. Needs `spec.auth`. Default: no such user; `ACL SETUSER USER table=NAME` binds any user to the table.'
                      nullable: true
                      properties:
                        key:
                          default: password
                          description: 'Entry of the Secret. Default: password.'
                          maxLength: 253
                          minLength: 1
                          type: string
                        name:
                          description: Name of the Secret.
                          maxLength: 253
                          minLength: 1
                          type: string
                      required:
                      - name
                      type: object
                    replicationFactor:
                      description: 'Number of replicas of each shard, an odd number. Can be changed while the table serves. Default: `spec.replicationFactor`.'
                      format: int32
                      maximum: 9.0
                      minimum: 1.0
                      nullable: true
                      type: integer
                    shards:
                      default: 16
                      description: 'Number of shards that the table is created with; a KVLoad brings its own number. All tables of a cluster together have at most 512. Default: 16. Immutable.'
                      format: int32
                      maximum: 511.0
                      minimum: 1.0
                      type: integer
                      x-kubernetes-validations:
                      - message: 'spec.tables[].shards cannot be changed: this version cannot split shards; a KVLoad can bring another number'
                        rule: self == oldSelf
                    slots:
                      default: All
                      description: 'How keys are spread over slots, as in `spec.slots`. Default: All. Immutable.'
                      enum:
                      - All
                      - One
                      type: string
                      x-kubernetes-validations:
                      - message: 'spec.tables[].slots cannot be changed: declare another table, and copy the data into it'
                        rule: self == oldSelf
                    state:
                      default: Active
                      description: 'Dropped deletes the table with all its keys. Only then can it be removed from the list. Default: Active.'
                      enum:
                      - Active
                      - Dropped
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              tiering:
                description: Moves values that nobody uses from the volumes to the bucket of `spec.archive`, which is required. Without it, data stays on the volumes, and what is in the bucket comes back as it is used.
                nullable: true
                properties:
                  coldAfter:
                    default: 168h
                    description: 'How long a value must not have been written or read before it is moved to the bucket, at least 1m. Default: 168h.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.tiering.coldAfter is not a time of 1m or more: write a whole number above zero with m or h, such as 168h'
                      rule: self.matches('^[1-9][0-9]*[mh]$')
                type: object
              tracesEndpoint:
                description: 'OpenTelemetry collector that the storage nodes send traces to, by OTLP over gRPC, such as `http://collector.monitoring:4317`. A change restarts the nodes one by one. Default: none, no traces are recorded.'
                maxLength: 512
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: 'spec.tracesEndpoint is not a URL: write http:// or https://, a host and a port, such as http://collector.monitoring:4317'
                  rule: self.matches(r'^https?://[^\s"\\]+$')
              tracesOneIn:
                description: 'With `tracesEndpoint`: one of so many commands and uploads is traced. A change restarts the nodes one by one. Default: 100.'
                format: int32
                maximum: 1000000000.0
                minimum: 1.0
                nullable: true
                type: integer
              update:
                default:
                  leaderDrainTimeout: 60s
                description: How rolling restarts are done. They restart one pod at a time, and only while every shard keeps a majority without it.
                properties:
                  leaderDrainTimeout:
                    default: 60s
                    description: 'Before a pod is restarted, its node hands over its shard leaders and takes none back for this long. If the operator dies in the meantime, the node may lead again afterwards. Default: 60s.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.update.leaderDrainTimeout is not a duration: write a whole number above zero with ms, s, m or h, such as 60s'
                      rule: self.matches('^[1-9][0-9]*(ms|s|m|h)$')
                type: object
              version:
                description: Version of the storage nodes, such as `0.1.0`. A change restarts the nodes one by one.
                maxLength: 64
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: 'spec.version is not a version: write three numbers, such as 0.1.0'
                  rule: self.matches('^[0-9]+\\.[0-9]+\\.[0-9]+([-+][0-9A-Za-z.-]+)?$')
              zones:
                default: []
                description: 'Zones to run in: values of the label `topology.kubernetes.io/zone` of the Kubernetes nodes. Each zone gets a StatefulSet of its own, and the replicas of a shard are placed in as many zones as possible. Default: none; Kubernetes then chooses the machines, and puts two pods on one only if no other has room. Immutable.'
                items:
                  maxLength: 25
                  minLength: 1
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                  type: string
                maxItems: 16
                type: array
                x-kubernetes-list-type: set
                x-kubernetes-validations:
                - message: 'spec.zones cannot be changed: volumes do not move between zones; create a new cluster and restore into it'
                  rule: self == oldSelf
            required:
            - nodes
            - storage
            - version
            type: object
            x-kubernetes-validations:
            - fieldPath: .replicationFactor
              message: 'spec.replicationFactor is above spec.nodes: every replica needs a node of its own; raise spec.nodes or lower it'
              rule: self.replicationFactor <= self.nodes
            - fieldPath: .zones
              message: 'spec.zones has more zones than spec.nodes has nodes: a zone without a node holds nothing; raise spec.nodes or drop zones'
              rule: self.zones.size() <= self.nodes
            - fieldPath: .archive
              message: 'spec.archive cannot be added or removed: create a new cluster and load the data into it'
              rule: has(self.archive) == has(oldSelf.archive)
            - fieldPath: .auth
              message: 'spec.tables[].passwordSecretRef protects nothing while the user default has no password: set spec.auth, too'
              rule: has(self.auth) || self.tables.all(table, !has(table.passwordSecretRef))
            - fieldPath: .tables
              message: 'spec.tables lacks a table that is Active: put it back; to delete it with its keys, set its state to Dropped first'
              rule: oldSelf.tables.all(old, old.state == 'Dropped' || self.tables.exists(table, table.name == old.name))
            - fieldPath: .tables
              message: 'spec.tables[].replicationFactor must be odd and at most spec.nodes: choose 1, 3 or 5, or raise spec.nodes'
              rule: self.tables.all(t, t.state == 'Dropped' || !has(t.replicationFactor) || (t.replicationFactor % 2 == 1 && t.replicationFactor <= self.nodes))
            - fieldPath: .tiering
              message: 'spec.tiering needs a bucket: add spec.archive, or remove spec.tiering'
              rule: '!has(self.tiering) || has(self.archive)'
            - fieldPath: .archive.localLogBound
              message: 'spec.archive.localLogBound is more than half of spec.storage.size: lower it, or leave it out for a quarter of the volume'
              rule: '!has(self.archive) || !has(self.archive.localLogBound) || !isQuantity(self.archive.localLogBound) || !isQuantity(self.storage.size) || quantity(self.archive.localLogBound).add(quantity(self.archive.localLogBound)).compareTo(quantity(self.storage.size)) <= 0'
          status:
            description: State of a cluster, as the operator last saw it. It is computed anew at every pass.
            nullable: true
            properties:
              clusterId:
                description: UUID of the cluster. A restore keeps it.
                nullable: true
                type: string
              conditions:
                default: []
                description: '`Ready`, `Available`, `Progressing` and `Degraded`.'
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
              dependsOnSource:
                description: Present while a restored cluster needs the archive that it was restored from.
                nullable: true
                properties:
                  absentBytes:
                    default: 0
                    description: Bytes that an attach-first restore has yet to fetch, for all replicas together.
                    format: int64
                    type: integer
                  deferredBytes:
                    default: 0
                    description: Bytes that were absent when the cluster began to serve.
                    format: int64
                    type: integer
                  reason:
                    default: ''
                    description: What it is waiting for.
                    type: string
                type: object
              incarnation:
                description: Id of the cluster's history since it was created or last restored. Each restore starts a new one.
                nullable: true
                type: string
              members:
                default: []
                description: The storage nodes.
                items:
                  description: A storage node.
                  properties:
                    diskUsedPercent:
                      description: Used space of its volume, in percent.
                      format: int32
                      nullable: true
                      type: integer
                    leaders:
                      description: Number of shards that it leads.
                      format: int32
                      type: integer
                    leaving:
                      description: 'Whether it is leaving the cluster: its replicas are being moved to other nodes.'
                      type: boolean
                    pod:
                      description: Name of its pod.
                      type: string
                    replicas:
                      description: Number of shards that it has a replica of.
                      format: int32
                      type: integer
                    silentSince:
                      description: Since when it has not reported.
                      format: date-time
                      nullable: true
                      type: string
                    state:
                      description: State of the node.
                      enum:
                      - Up
                      - Empty
                      - Unreported
                      - Down
                      - Foreign
                      type: string
                    store:
                      description: Id of the data on its volume. An emptied volume gets a new one.
                      nullable: true
                      type: string
                    version:
                      description: Version of its software.
                      nullable: true
                      type: string
                    zone:
                      description: Its zone; empty without `spec.zones`.
                      type: string
                  required:
                  - leaders
                  - pod
                  - replicas
                  - state
                  - zone
                  type: object
                type: array
              nodes:
                default: 0
                description: Number of pods that exist, for `kubectl scale`.
                format: int32
                type: integer
              nodesReady:
                description: Storage nodes that answer the operator, out of `spec.nodes`, such as `3/3`.
                nullable: true
                type: string
              observedGeneration:
                default: 0
                description: The `metadata.generation` that this status describes.
                format: int64
                type: integer
              phase:
                default: Pending
                description: Phase of the cluster.
                enum:
                - Pending
                - Creating
                - Restoring
                - Running
                - Refused
                type: string
              problems:
                default: []
                description: Current problems, the most important first.
                items:
                  description: An error, and for how long it has been one.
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
                      - ReferenceMissing
                      - NodesSilent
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
                      description: When it was first seen.
                      format: date-time
                      type: string
                  required:
                  - attempts
                  - class
                  - message
                  - retryable
                  - since
                  type: object
                type: array
              recovery:
                description: What can be restored from the bucket alone.
                nullable: true
                properties:
                  bytesAtRisk:
                    default: 0
                    description: Log that is not in the bucket yet, in bytes.
                    format: int64
                    type: integer
                  earliest:
                    description: The earliest time that can be restored.
                    format: date-time
                    nullable: true
                    type: string
                  gaps:
                    default: []
                    description: Parts of the log that the bucket does not have, one sentence each.
                    items:
                      type: string
                    type: array
                  latest:
                    description: 'The latest time that can be restored: every write acknowledged before it is in the bucket.'
                    format: date-time
                    nullable: true
                    type: string
                type: object
              restore:
                description: Progress of a restore, while one is running.
                nullable: true
                properties:
                  bytesDone:
                    default: 0
                    description: Bytes fetched so far by all replicas together.
                    format: int64
                    type: integer
                  bytesTotal:
                    default: 0
                    description: Bytes to fetch in total.
                    format: int64
                    type: integer
                  expectedEnd:
                    description: When it will be complete at the current speed.
                    format: date-time
                    nullable: true
                    type: string
                  nodesDone:
                    default: ''
                    description: Nodes that have fetched everything, out of all, such as `1/3`.
                    type: string
                  parent:
                    default: ''
                    description: The incarnation that is restored.
                    type: string
                  percent:
                    default: 0
                    description: '`bytesDone` as a percentage of `bytesTotal`.'
                    format: int32
                    type: integer
                type: object
              restoredBy:
                description: Name of the KVRestore that brought back the data of this incarnation.
                nullable: true
                type: string
              selector:
                description: Label selector of the pods, for `kubectl scale`.
                nullable: true
                type: string
              shards:
                description: Summary of all shards.
                nullable: true
                properties:
                  leaderSkew:
                    default: 0
                    description: Largest difference between the number of leaders on a node and its even share.
                    format: int32
                    type: integer
                  led:
                    default: 0
                    description: Shards that have a leader, according to the leader or a replica that follows it.
                    format: int32
                    type: integer
                  total:
                    default: 0
                    description: Number of shards.
                    format: int32
                    type: integer
                  underReplicated:
                    default: 0
                    description: Shards with fewer replicas than `spec.replicationFactor`, or with one that does not keep up with the leader.
                    format: int32
                    type: integer
                  unknown:
                    default: 0
                    description: Shards of which too few nodes report to know whether they have a leader.
                    format: int32
                    type: integer
                type: object
              tables:
                description: The tables beside the default one.
                items:
                  description: A table.
                  properties:
                    load:
                      description: The load that is to replace it.
                      nullable: true
                      properties:
                        message:
                          default: ''
                          description: What is being done, and how far that is.
                          type: string
                        problem:
                          description: Why it is waiting, or why it failed.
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
                              - ReferenceMissing
                              - NodesSilent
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
                              description: When it was first seen.
                              format: date-time
                              type: string
                          required:
                          - attempts
                          - class
                          - message
                          - retryable
                          - since
                          type: object
                        uid:
                          default: ''
                          description: UID of the KVLoad.
                          type: string
                      type: object
                    loadedBy:
                      description: UID of the KVLoad that did so.
                      nullable: true
                      type: string
                    loadedFrom:
                      description: Path of the load that filled it last.
                      nullable: true
                      type: string
                    name:
                      default: ''
                      description: Name of the table.
                      type: string
                    phase:
                      default: Creating
                      description: Whether clients reach it.
                      enum:
                      - Creating
                      - Serving
                      - Switching
                      - Undeclared
                      - Dropping
                      - Dropped
                      type: string
                    replicas:
                      default: 0
                      description: Fewest voting replicas that one of its shards has.
                      format: int32
                      type: integer
                    shards:
                      default: 0
                      description: Number of its shards.
                      format: int32
                      type: integer
                  type: object
                type: array
              tiering:
                description: Values that `spec.tiering` has moved to the bucket.
                nullable: true
                properties:
                  coldAfter:
                    default: ''
                    description: Time without use after which values move at present, such as 168h. Shorter than `spec.tiering.coldAfter` while volumes are more than 70% full.
                    type: string
                  coldBytes:
                    description: Size of these values, in bytes. A bucket holds them once, volumes held them once per replica.
                    format: int64
                    type: integer
                  coldKeys:
                    description: Number of keys whose values are in the bucket.
                    format: int64
                    type: integer
                  deadBytes:
                    default: 0
                    description: Size of deleted and overwritten values in the bucket, in bytes. Objects that are mostly garbage are rewritten.
                    format: int64
                    type: integer
                  hotBytes:
                    default: 0
                    description: Size of the data on volumes, in bytes, counted once and not per replica.
                    format: int64
                    type: integer
                  parentBytes:
                    default: 0
                    description: Size of the values that are still in the path from which the cluster was restored, in bytes. They are copied to its own path.
                    format: int64
                    type: integer
                required:
                - coldBytes
                - coldKeys
                type: object
              update:
                description: Progress of a rolling restart, while one is running.
                nullable: true
                properties:
                  blockedBy:
                    default: []
                    description: Why it cannot be restarted yet, one sentence each.
                    items:
                      type: string
                    type: array
                  current:
                    description: The pod that is being restarted, or is next.
                    nullable: true
                    type: string
                  done:
                    default: 0
                    description: Pods that run with the current spec.
                    format: int32
                    type: integer
                  total:
                    default: 0
                    description: Number of pods.
                    format: int32
                    type: integer
                type: object
              volumeSize:
                description: Size that the volume claims of the nodes request, such as `20Gi`; the largest if they differ. `spec.storage.size` cannot be set below it.
                maxLength: 20
                nullable: true
                type: string
              waiting:
                default: []
                description: What the operator is waiting for, one sentence each.
                items:
                  type: string
                type: array
              work:
                default: []
                description: Replicas that are being copied to other nodes now, the first ten.
                items:
                  description: A replica that is being copied to another node.
                  properties:
                    expectedEnd:
                      description: When it will be copied at its average speed so far.
                      format: date-time
                      nullable: true
                      type: string
                    from:
                      description: Pod whose replica is removed afterwards, unless it is lost already. None if the shard only had too few replicas.
                      nullable: true
                      type: string
                    percent:
                      description: How much is copied, in percent. It may reach 100 a while before the copy has caught up with what was written meanwhile.
                      format: int32
                      nullable: true
                      type: integer
                    shard:
                      description: Id of the shard.
                      type: string
                    to:
                      description: Pod that gets the replica.
                      type: string
                    why:
                      description: Why it moves.
                      type: string
                  required:
                  - shard
                  - to
                  - why
                  type: object
                type: array
            type: object
        required:
        - spec
        title: KVCluster
        type: object
        x-kubernetes-validations:
        - message: 'metadata.name is too long: names of pods are made of it; choose one of at most 26 characters'
          rule: self.metadata.name.size() <= 26
        - fieldPath: .spec.storage.size
          message: 'spec.storage.size is below the size that the volumes have, which cannot shrink: set at least status.volumeSize'
          rule: self.spec.storage.size == oldSelf.spec.storage.size || !has(self.status) || !has(self.status.volumeSize) || !isQuantity(self.spec.storage.size) || !isQuantity(self.status.volumeSize) || quantity(self.spec.storage.size).compareTo(quantity(self.status.volumeSize)) >= 0
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.nodes
        statusReplicasPath: .status.nodes
      status: {}
