# Generated from crds/src; `UPDATE=1 cargo test -p strata-crds` writes it anew.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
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
                description: Continuous archive of the log, and checkpoints, in an S3 bucket. Without an archive, losing the volumes loses the data. Can be set only when the cluster is created.
                nullable: true
                properties:
                  flushInterval:
                    default: 1s
                    description: 'Longest time that committed writes are collected before they are uploaded. Losing all volumes loses the writes of about this last interval. Between 10ms and 60s. Default: 1s.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.archive.flushInterval is not a duration: write a whole number above zero with ms, s, m or h, such as 60s'
                      rule: self.matches('^[1-9][0-9]*(ms|s|m|h)$')
                  localLogBound:
                    description: 'Maximum size of the unarchived log that a node keeps while the bucket is unavailable, such as `5Gi`. Above this size, `onStoreDown` applies. At most half of `spec.storage.size`. Default: a quarter of the volume, but not less than `spec.limits.log`.'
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
                    description: 'What a node does when its unarchived log reaches `localLogBound`. Default: KeepThenRefuseWrites.'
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
                    description: 'How far back a point-in-time restore can go, at least 24h, such as `168h`. Older data is deleted from the bucket, unless a KVBackup needs it. Default: nothing is removed.'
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
                  usersSecretRef:
                    description: 'Secret whose entry `users.acl` lists users as Redis''s ACL file does: `user NAME RULE…` on each line. The user `default` is disabled unless it is listed there or has `passwordSecretRef`.'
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
                - message: 'spec.auth is empty and would protect nothing: set passwordSecretRef or usersSecretRef'
                  rule: has(self.passwordSecretRef) || has(self.usersSecretRef)
              balance:
                default:
                  leaders:
                    tolerance: 1
                  rate: 100Mi
                description: Balancing of shard leaders, and the rate limit for copying replicas.
                properties:
                  leaders:
                    default:
                      tolerance: 1
                    description: Distribution of shard leaders, which do most of the work.
                    properties:
                      tolerance:
                        default: 1
                        description: 'Leaders are moved when a node''s number of shard leaders differs from its even share by more than this. Default: 1.'
                        format: int32
                        maximum: 1024.0
                        minimum: 1.0
                        type: integer
                    type: object
                  rate:
                    default: 100Mi
                    description: 'Maximum bytes per second that each node sends to copy replicas to other nodes, at least 1M. Checkpoints and backups share this rate. A lower rate disturbs clients less; a higher rate replaces lost replicas sooner. A change applies at once, without a restart. Default: 100Mi.'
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
                    description: 'If true, a restored cluster serves clients before it has downloaded its large files. A command that needs a missing file waits for it, and fails with LOADING after 5 s. If false, every file is downloaded and checked first. Default: false.'
                    type: boolean
                  lostVolumes:
                    default: []
                    description: Pods whose volumes are lost for good, such as `orders-a-0`. A starting cluster waits until every pod has reported the contents of its volume, except for the pods listed here.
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
                    description: 'Longest time between two checkpoints of a shard that was written to. A shorter interval makes restores faster, but uploads more data. Default: 6h.'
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
              featureLevel:
                description: 'Which formats the nodes may write. The operator raises the cluster to this level, without a restart, once all nodes support it. It cannot be lowered, and versions that do not support it can no longer run the cluster. Default: a new cluster starts at the highest level that the operator and its nodes support; an existing or restored one keeps its level.'
                format: int32
                minimum: 1.0
                nullable: true
                type: integer
              image:
                description: 'Container image of the storage nodes. Default: the repository of the operator''s own image, with `spec.version` as the tag.'
                maxLength: 512
                minLength: 1
                nullable: true
                type: string
              leases:
                default: true
                description: 'Whether the leader of a shard answers reads without asking the other replicas, for 300 ms after a majority last confirmed it. Reads are linearizable either way, and several times cheaper with leases. Set this to false if your hypervisor stops a virtual machine''s clock while it pauses the machine. A change restarts the nodes one by one. Default: true.'
                type: boolean
              limits:
                default:
                  connections: 10000
                  diskReserve: 256Mi
                description: Limits that each storage node enforces. A change restarts the nodes one by one.
                properties:
                  blockCache:
                    description: 'Size of RocksDB''s block cache, which all shards of a node share. Default: 35% of the node''s memory.'
                    maxLength: 20
                    nullable: true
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
                    description: 'Size of a node''s Raft log on disk above which the node flushes memtables so that the log can be truncated. Entries that are not archived yet are kept beyond it, up to `archive.localLogBound`. Default: 25% of the memory in `spec.resources`, or 512Mi if there is none; at most 2Gi and an eighth of the volume.'
                    maxLength: 20
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.limits.log is not a size: write a whole number above zero with a unit, such as 20Gi'
                      rule: self.matches('^[1-9][0-9]*(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                  writeBuffer:
                    description: 'Total size of RocksDB''s memtables on a node. Default: 12% of the node''s memory, at most 4Gi.'
                    maxLength: 20
                    nullable: true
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
                  clients:
                    description: 'Who may connect to the client ports, in the syntax of a NetworkPolicy''s `from`. Default: everybody.'
                    items:
                      properties:
                        ipBlock:
                          properties:
                            cidr:
                              type: string
                            except:
                              items:
                                type: string
                              type: array
                          required:
                          - cidr
                          type: object
                        namespaceSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                        podSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                      type: object
                    maxItems: 32
                    minItems: 1
                    nullable: true
                    type: array
                  enabled:
                    default: true
                    description: 'Whether the operator creates a NetworkPolicy. The policy opens the client ports to `clients`, the metrics port to everybody, and the internal ports only to the storage nodes and the operator. If false, the operator deletes the policy that it created. Default: true.'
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
                  env: []
                  imagePullPolicy: IfNotPresent
                  imagePullSecrets: []
                  labels: {}
                  nodeSelector: {}
                  sidecars: []
                  tolerations: []
                  volumeMounts: []
                  volumes: []
                description: Additions to the pods of the storage nodes. A change restarts the nodes one by one.
                properties:
                  affinity:
                    description: Affinity, as in a Pod. It applies in addition to `spec.zones` and to the operator's preference for one pod per machine.
                    nullable: true
                    properties:
                      nodeAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                preference:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                  type: object
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - preference
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            properties:
                              nodeSelectorTerms:
                                items:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                  type: object
                                type: array
                            required:
                            - nodeSelectorTerms
                            type: object
                        type: object
                      podAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                        type: object
                      podAntiAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                        type: object
                    type: object
                  annotations:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Additional annotations. Changing one is a way to restart all nodes one by one.
                    type: object
                  containerSecurityContext:
                    description: 'Security context of the node''s container. It replaces the default as a whole. Default: a read-only root, no capabilities, no privilege escalation.'
                    nullable: true
                    properties:
                      allowPrivilegeEscalation:
                        type: boolean
                      appArmorProfile:
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                      capabilities:
                        properties:
                          add:
                            items:
                              type: string
                            type: array
                          drop:
                            items:
                              type: string
                            type: array
                        type: object
                      privileged:
                        type: boolean
                      procMount:
                        type: string
                      readOnlyRootFilesystem:
                        type: boolean
                      runAsGroup:
                        format: int64
                        type: integer
                      runAsNonRoot:
                        type: boolean
                      runAsUser:
                        format: int64
                        type: integer
                      seLinuxOptions:
                        properties:
                          level:
                            type: string
                          role:
                            type: string
                          type:
                            type: string
                          user:
                            type: string
                        type: object
                      seccompProfile:
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                      windowsOptions:
                        properties:
                          gmsaCredentialSpec:
                            type: string
                          gmsaCredentialSpecName:
                            type: string
                          hostProcess:
                            type: boolean
                          runAsUserName:
                            type: string
                        type: object
                    type: object
                  env:
                    default: []
                    description: Additional environment variables of the node's container, as in a Pod.
                    items:
                      properties:
                        name:
                          type: string
                        value:
                          type: string
                        valueFrom:
                          properties:
                            configMapKeyRef:
                              properties:
                                key:
                                  type: string
                                name:
                                  type: string
                                optional:
                                  type: boolean
                              required:
                              - key
                              - name
                              type: object
                            fieldRef:
                              properties:
                                apiVersion:
                                  type: string
                                fieldPath:
                                  type: string
                              required:
                              - fieldPath
                              type: object
                            fileKeyRef:
                              properties:
                                key:
                                  type: string
                                optional:
                                  type: boolean
                                path:
                                  type: string
                                volumeName:
                                  type: string
                              required:
                              - key
                              - path
                              - volumeName
                              type: object
                            resourceFieldRef:
                              properties:
                                containerName:
                                  type: string
                                divisor:
                                  nullable: true
                                  x-kubernetes-int-or-string: true
                                resource:
                                  type: string
                              required:
                              - resource
                              type: object
                            secretKeyRef:
                              properties:
                                key:
                                  type: string
                                name:
                                  type: string
                                optional:
                                  type: boolean
                              required:
                              - key
                              - name
                              type: object
                          type: object
                      required:
                      - name
                      type: object
                    maxItems: 64
                    type: array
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
                      properties:
                        name:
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
                    description: Labels that a Kubernetes node must have to run the pods.
                    type: object
                  priorityClassName:
                    description: 'PriorityClass of the pods. Default: that of the Kubernetes cluster.'
                    nullable: true
                    type: string
                  securityContext:
                    description: 'Security context of the pods. It replaces the default as a whole. Default: user, group and fsGroup 65532, and the runtime''s seccomp profile.'
                    nullable: true
                    properties:
                      appArmorProfile:
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                      fsGroup:
                        format: int64
                        type: integer
                      fsGroupChangePolicy:
                        type: string
                      runAsGroup:
                        format: int64
                        type: integer
                      runAsNonRoot:
                        type: boolean
                      runAsUser:
                        format: int64
                        type: integer
                      seLinuxChangePolicy:
                        type: string
                      seLinuxOptions:
                        properties:
                          level:
                            type: string
                          role:
                            type: string
                          type:
                            type: string
                          user:
                            type: string
                        type: object
                      seccompProfile:
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                      supplementalGroups:
                        items:
                          format: int64
                          type: integer
                        type: array
                      supplementalGroupsPolicy:
                        type: string
                      sysctls:
                        items:
                          properties:
                            name:
                              type: string
                            value:
                              type: string
                          required:
                          - name
                          - value
                          type: object
                        type: array
                      windowsOptions:
                        properties:
                          gmsaCredentialSpec:
                            type: string
                          gmsaCredentialSpecName:
                            type: string
                          hostProcess:
                            type: boolean
                          runAsUserName:
                            type: string
                        type: object
                    type: object
                  serviceAccountName:
                    description: 'Existing ServiceAccount that the pods run as. Default: that of the KVObjectStore''s `webIdentity`, or else `NAME-nodes`, which the operator creates.'
                    nullable: true
                    type: string
                  sidecars:
                    default: []
                    description: Additional containers, as in a Pod. They start before the node, and stop after it.
                    items:
                      properties:
                        args:
                          items:
                            type: string
                          type: array
                        command:
                          items:
                            type: string
                          type: array
                        env:
                          items:
                            properties:
                              name:
                                type: string
                              value:
                                type: string
                              valueFrom:
                                properties:
                                  configMapKeyRef:
                                    properties:
                                      key:
                                        type: string
                                      name:
                                        type: string
                                      optional:
                                        type: boolean
                                    required:
                                    - key
                                    - name
                                    type: object
                                  fieldRef:
                                    properties:
                                      apiVersion:
                                        type: string
                                      fieldPath:
                                        type: string
                                    required:
                                    - fieldPath
                                    type: object
                                  fileKeyRef:
                                    properties:
                                      key:
                                        type: string
                                      optional:
                                        type: boolean
                                      path:
                                        type: string
                                      volumeName:
                                        type: string
                                    required:
                                    - key
                                    - path
                                    - volumeName
                                    type: object
                                  resourceFieldRef:
                                    properties:
                                      containerName:
                                        type: string
                                      divisor:
                                        nullable: true
                                        x-kubernetes-int-or-string: true
                                      resource:
                                        type: string
                                    required:
                                    - resource
                                    type: object
                                  secretKeyRef:
                                    properties:
                                      key:
                                        type: string
                                      name:
                                        type: string
                                      optional:
                                        type: boolean
                                    required:
                                    - key
                                    - name
                                    type: object
                                type: object
                            required:
                            - name
                            type: object
                          type: array
                        envFrom:
                          items:
                            properties:
                              configMapRef:
                                properties:
                                  name:
                                    type: string
                                  optional:
                                    type: boolean
                                required:
                                - name
                                type: object
                              prefix:
                                type: string
                              secretRef:
                                properties:
                                  name:
                                    type: string
                                  optional:
                                    type: boolean
                                required:
                                - name
                                type: object
                            type: object
                          type: array
                        image:
                          type: string
                        imagePullPolicy:
                          type: string
                        lifecycle:
                          properties:
                            postStart:
                              properties:
                                exec:
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      maximum: 65535.0
                                      minimum: 1.0
                                      x-kubernetes-int-or-string: true
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                sleep:
                                  properties:
                                    seconds:
                                      format: int64
                                      type: integer
                                  required:
                                  - seconds
                                  type: object
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      maximum: 65535.0
                                      minimum: 1.0
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                              type: object
                            preStop:
                              properties:
                                exec:
                                  properties:
                                    command:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                httpGet:
                                  properties:
                                    host:
                                      type: string
                                    httpHeaders:
                                      items:
                                        properties:
                                          name:
                                            type: string
                                          value:
                                            type: string
                                        required:
                                        - name
                                        - value
                                        type: object
                                      type: array
                                    path:
                                      type: string
                                    port:
                                      maximum: 65535.0
                                      minimum: 1.0
                                      x-kubernetes-int-or-string: true
                                    scheme:
                                      type: string
                                  required:
                                  - port
                                  type: object
                                sleep:
                                  properties:
                                    seconds:
                                      format: int64
                                      type: integer
                                  required:
                                  - seconds
                                  type: object
                                tcpSocket:
                                  properties:
                                    host:
                                      type: string
                                    port:
                                      maximum: 65535.0
                                      minimum: 1.0
                                      x-kubernetes-int-or-string: true
                                  required:
                                  - port
                                  type: object
                              type: object
                            stopSignal:
                              type: string
                          type: object
                        livenessProbe:
                          properties:
                            exec:
                              properties:
                                command:
                                  items:
                                    type: string
                                  type: array
                              type: object
                            failureThreshold:
                              format: int32
                              type: integer
                            grpc:
                              properties:
                                port:
                                  format: int32
                                  type: integer
                                service:
                                  type: string
                              required:
                              - port
                              type: object
                            httpGet:
                              properties:
                                host:
                                  type: string
                                httpHeaders:
                                  items:
                                    properties:
                                      name:
                                        type: string
                                      value:
                                        type: string
                                    required:
                                    - name
                                    - value
                                    type: object
                                  type: array
                                path:
                                  type: string
                                port:
                                  maximum: 65535.0
                                  minimum: 1.0
                                  x-kubernetes-int-or-string: true
                                scheme:
                                  type: string
                              required:
                              - port
                              type: object
                            initialDelaySeconds:
                              format: int32
                              type: integer
                            periodSeconds:
                              format: int32
                              type: integer
                            successThreshold:
                              format: int32
                              type: integer
                            tcpSocket:
                              properties:
                                host:
                                  type: string
                                port:
                                  maximum: 65535.0
                                  minimum: 1.0
                                  x-kubernetes-int-or-string: true
                              required:
                              - port
                              type: object
                            terminationGracePeriodSeconds:
                              format: int64
                              type: integer
                            timeoutSeconds:
                              format: int32
                              type: integer
                          type: object
                        name:
                          type: string
                        ports:
                          items:
                            properties:
                              containerPort:
                                format: int32
                                type: integer
                              hostIP:
                                type: string
                              hostPort:
                                format: int32
                                type: integer
                              name:
                                type: string
                              protocol:
                                type: string
                            required:
                            - containerPort
                            type: object
                          type: array
                        readinessProbe:
                          properties:
                            exec:
                              properties:
                                command:
                                  items:
                                    type: string
                                  type: array
                              type: object
                            failureThreshold:
                              format: int32
                              type: integer
                            grpc:
                              properties:
                                port:
                                  format: int32
                                  type: integer
                                service:
                                  type: string
                              required:
                              - port
                              type: object
                            httpGet:
                              properties:
                                host:
                                  type: string
                                httpHeaders:
                                  items:
                                    properties:
                                      name:
                                        type: string
                                      value:
                                        type: string
                                    required:
                                    - name
                                    - value
                                    type: object
                                  type: array
                                path:
                                  type: string
                                port:
                                  maximum: 65535.0
                                  minimum: 1.0
                                  x-kubernetes-int-or-string: true
                                scheme:
                                  type: string
                              required:
                              - port
                              type: object
                            initialDelaySeconds:
                              format: int32
                              type: integer
                            periodSeconds:
                              format: int32
                              type: integer
                            successThreshold:
                              format: int32
                              type: integer
                            tcpSocket:
                              properties:
                                host:
                                  type: string
                                port:
                                  maximum: 65535.0
                                  minimum: 1.0
                                  x-kubernetes-int-or-string: true
                              required:
                              - port
                              type: object
                            terminationGracePeriodSeconds:
                              format: int64
                              type: integer
                            timeoutSeconds:
                              format: int32
                              type: integer
                          type: object
                        resizePolicy:
                          items:
                            properties:
                              resourceName:
                                type: string
                              restartPolicy:
                                type: string
                            required:
                            - resourceName
                            - restartPolicy
                            type: object
                          type: array
                        resources:
                          properties:
                            claims:
                              items:
                                properties:
                                  name:
                                    type: string
                                  request:
                                    type: string
                                required:
                                - name
                                type: object
                              type: array
                            limits:
                              additionalProperties:
                                x-kubernetes-int-or-string: true
                              type: object
                            requests:
                              additionalProperties:
                                x-kubernetes-int-or-string: true
                              type: object
                          type: object
                        restartPolicy:
                          type: string
                        restartPolicyRules:
                          items:
                            properties:
                              action:
                                type: string
                              exitCodes:
                                properties:
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      format: int32
                                      type: integer
                                    type: array
                                required:
                                - operator
                                type: object
                            required:
                            - action
                            type: object
                          type: array
                        securityContext:
                          properties:
                            allowPrivilegeEscalation:
                              type: boolean
                            appArmorProfile:
                              properties:
                                localhostProfile:
                                  type: string
                                type:
                                  type: string
                              required:
                              - type
                              type: object
                            capabilities:
                              properties:
                                add:
                                  items:
                                    type: string
                                  type: array
                                drop:
                                  items:
                                    type: string
                                  type: array
                              type: object
                            privileged:
                              type: boolean
                            procMount:
                              type: string
                            readOnlyRootFilesystem:
                              type: boolean
                            runAsGroup:
                              format: int64
                              type: integer
                            runAsNonRoot:
                              type: boolean
                            runAsUser:
                              format: int64
                              type: integer
                            seLinuxOptions:
                              properties:
                                level:
                                  type: string
                                role:
                                  type: string
                                type:
                                  type: string
                                user:
                                  type: string
                              type: object
                            seccompProfile:
                              properties:
                                localhostProfile:
                                  type: string
                                type:
                                  type: string
                              required:
                              - type
                              type: object
                            windowsOptions:
                              properties:
                                gmsaCredentialSpec:
                                  type: string
                                gmsaCredentialSpecName:
                                  type: string
                                hostProcess:
                                  type: boolean
                                runAsUserName:
                                  type: string
                              type: object
                          type: object
                        startupProbe:
                          properties:
                            exec:
                              properties:
                                command:
                                  items:
                                    type: string
                                  type: array
                              type: object
                            failureThreshold:
                              format: int32
                              type: integer
                            grpc:
                              properties:
                                port:
                                  format: int32
                                  type: integer
                                service:
                                  type: string
                              required:
                              - port
                              type: object
                            httpGet:
                              properties:
                                host:
                                  type: string
                                httpHeaders:
                                  items:
                                    properties:
                                      name:
                                        type: string
                                      value:
                                        type: string
                                    required:
                                    - name
                                    - value
                                    type: object
                                  type: array
                                path:
                                  type: string
                                port:
                                  maximum: 65535.0
                                  minimum: 1.0
                                  x-kubernetes-int-or-string: true
                                scheme:
                                  type: string
                              required:
                              - port
                              type: object
                            initialDelaySeconds:
                              format: int32
                              type: integer
                            periodSeconds:
                              format: int32
                              type: integer
                            successThreshold:
                              format: int32
                              type: integer
                            tcpSocket:
                              properties:
                                host:
                                  type: string
                                port:
                                  maximum: 65535.0
                                  minimum: 1.0
                                  x-kubernetes-int-or-string: true
                              required:
                              - port
                              type: object
                            terminationGracePeriodSeconds:
                              format: int64
                              type: integer
                            timeoutSeconds:
                              format: int32
                              type: integer
                          type: object
                        stdin:
                          type: boolean
                        stdinOnce:
                          type: boolean
                        terminationMessagePath:
                          type: string
                        terminationMessagePolicy:
                          type: string
                        tty:
                          type: boolean
                        volumeDevices:
                          items:
                            properties:
                              devicePath:
                                type: string
                              name:
                                type: string
                            required:
                            - devicePath
                            - name
                            type: object
                          type: array
                        volumeMounts:
                          items:
                            properties:
                              mountPath:
                                type: string
                              mountPropagation:
                                type: string
                              name:
                                type: string
                              readOnly:
                                type: boolean
                              recursiveReadOnly:
                                type: string
                              subPath:
                                type: string
                              subPathExpr:
                                type: string
                            required:
                            - mountPath
                            - name
                            type: object
                          type: array
                        workingDir:
                          type: string
                      required:
                      - name
                      type: object
                    maxItems: 8
                    type: array
                  tolerations:
                    default: []
                    description: Taints of machines that the pods tolerate.
                    items:
                      properties:
                        effect:
                          type: string
                        key:
                          type: string
                        operator:
                          type: string
                        tolerationSeconds:
                          format: int64
                          type: integer
                        value:
                          type: string
                      type: object
                    maxItems: 32
                    type: array
                  topologySpreadConstraints:
                    description: Topology spread constraints, as in a Pod. They replace the operator's defaults. A constraint without a `labelSelector` selects the pods of this cluster.
                    items:
                      properties:
                        labelSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                        matchLabelKeys:
                          items:
                            type: string
                          type: array
                        maxSkew:
                          format: int32
                          type: integer
                        minDomains:
                          format: int32
                          type: integer
                        nodeAffinityPolicy:
                          type: string
                        nodeTaintsPolicy:
                          type: string
                        topologyKey:
                          type: string
                        whenUnsatisfiable:
                          type: string
                      required:
                      - maxSkew
                      - topologyKey
                      - whenUnsatisfiable
                      type: object
                    nullable: true
                    type: array
                  volumeMounts:
                    default: []
                    description: Additional mounts of the node's container, as in a Pod.
                    items:
                      properties:
                        mountPath:
                          type: string
                        mountPropagation:
                          type: string
                        name:
                          type: string
                        readOnly:
                          type: boolean
                        recursiveReadOnly:
                          type: string
                        subPath:
                          type: string
                        subPathExpr:
                          type: string
                      required:
                      - mountPath
                      - name
                      type: object
                    maxItems: 16
                    type: array
                  volumes:
                    default: []
                    description: Additional volumes, as in a Pod.
                    items:
                      properties:
                        awsElasticBlockStore:
                          properties:
                            fsType:
                              type: string
                            partition:
                              format: int32
                              type: integer
                            readOnly:
                              type: boolean
                            volumeID:
                              type: string
                          required:
                          - volumeID
                          type: object
                        azureDisk:
                          properties:
                            cachingMode:
                              type: string
                            diskName:
                              type: string
                            diskURI:
                              type: string
                            fsType:
                              type: string
                            kind:
                              type: string
                            readOnly:
                              type: boolean
                          required:
                          - diskName
                          - diskURI
                          type: object
                        azureFile:
                          properties:
                            readOnly:
                              type: boolean
                            secretName:
                              type: string
                            shareName:
                              type: string
                          required:
                          - secretName
                          - shareName
                          type: object
                        cephfs:
                          properties:
                            monitors:
                              items:
                                type: string
                              type: array
                            path:
                              type: string
                            readOnly:
                              type: boolean
                            secretFile:
                              type: string
                            secretRef:
                              properties:
                                name:
                                  type: string
                              required:
                              - name
                              type: object
                            user:
                              type: string
                          required:
                          - monitors
                          type: object
                        cinder:
                          properties:
                            fsType:
                              type: string
                            readOnly:
                              type: boolean
                            secretRef:
                              properties:
                                name:
                                  type: string
                              required:
                              - name
                              type: object
                            volumeID:
                              type: string
                          required:
                          - volumeID
                          type: object
                        configMap:
                          properties:
                            defaultMode:
                              format: int32
                              type: integer
                            items:
                              items:
                                properties:
                                  key:
                                    type: string
                                  mode:
                                    format: int32
                                    type: integer
                                  path:
                                    type: string
                                required:
                                - key
                                - path
                                type: object
                              type: array
                            name:
                              type: string
                            optional:
                              type: boolean
                          required:
                          - name
                          type: object
                        csi:
                          properties:
                            driver:
                              type: string
                            fsType:
                              type: string
                            nodePublishSecretRef:
                              properties:
                                name:
                                  type: string
                              required:
                              - name
                              type: object
                            readOnly:
                              type: boolean
                            volumeAttributes:
                              additionalProperties:
                                type: string
                              type: object
                          required:
                          - driver
                          type: object
                        downwardAPI:
                          properties:
                            defaultMode:
                              format: int32
                              type: integer
                            items:
                              items:
                                properties:
                                  fieldRef:
                                    properties:
                                      apiVersion:
                                        type: string
                                      fieldPath:
                                        type: string
                                    required:
                                    - fieldPath
                                    type: object
                                  mode:
                                    format: int32
                                    type: integer
                                  path:
                                    type: string
                                  resourceFieldRef:
                                    properties:
                                      containerName:
                                        type: string
                                      divisor:
                                        nullable: true
                                        x-kubernetes-int-or-string: true
                                      resource:
                                        type: string
                                    required:
                                    - resource
                                    type: object
                                required:
                                - path
                                type: object
                              type: array
                          type: object
                        emptyDir:
                          properties:
                            medium:
                              type: string
                            sizeLimit:
                              nullable: true
                              x-kubernetes-int-or-string: true
                          type: object
                        ephemeral:
                          properties:
                            volumeClaimTemplate:
                              properties:
                                metadata:
                                  properties:
                                    annotations:
                                      additionalProperties:
                                        type: string
                                      type: object
                                    creationTimestamp:
                                      format: date-time
                                      type: string
                                    deletionGracePeriodSeconds:
                                      format: int64
                                      type: integer
                                    deletionTimestamp:
                                      format: date-time
                                      type: string
                                    finalizers:
                                      items:
                                        type: string
                                      type: array
                                    generateName:
                                      type: string
                                    generation:
                                      format: int64
                                      type: integer
                                    labels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                    managedFields:
                                      items:
                                        properties:
                                          apiVersion:
                                            type: string
                                          fieldsType:
                                            type: string
                                          fieldsV1:
                                            type: object
                                          manager:
                                            type: string
                                          operation:
                                            type: string
                                          subresource:
                                            type: string
                                          time:
                                            format: date-time
                                            type: string
                                        type: object
                                      type: array
                                    name:
                                      type: string
                                    namespace:
                                      type: string
                                    ownerReferences:
                                      items:
                                        properties:
                                          apiVersion:
                                            type: string
                                          blockOwnerDeletion:
                                            type: boolean
                                          controller:
                                            type: boolean
                                          kind:
                                            type: string
                                          name:
                                            type: string
                                          uid:
                                            type: string
                                        required:
                                        - apiVersion
                                        - kind
                                        - name
                                        - uid
                                        type: object
                                      type: array
                                    resourceVersion:
                                      type: string
                                    selfLink:
                                      type: string
                                    uid:
                                      type: string
                                  type: object
                                spec:
                                  properties:
                                    accessModes:
                                      items:
                                        type: string
                                      type: array
                                    dataSource:
                                      properties:
                                        apiGroup:
                                          type: string
                                        kind:
                                          type: string
                                        name:
                                          type: string
                                      required:
                                      - kind
                                      - name
                                      type: object
                                    dataSourceRef:
                                      properties:
                                        apiGroup:
                                          type: string
                                        kind:
                                          type: string
                                        name:
                                          type: string
                                        namespace:
                                          type: string
                                      required:
                                      - kind
                                      - name
                                      type: object
                                    resources:
                                      properties:
                                        limits:
                                          additionalProperties:
                                            x-kubernetes-int-or-string: true
                                          type: object
                                        requests:
                                          additionalProperties:
                                            x-kubernetes-int-or-string: true
                                          type: object
                                      type: object
                                    selector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    storageClassName:
                                      type: string
                                    volumeAttributesClassName:
                                      type: string
                                    volumeMode:
                                      type: string
                                    volumeName:
                                      type: string
                                  type: object
                              required:
                              - spec
                              type: object
                          type: object
                        fc:
                          properties:
                            fsType:
                              type: string
                            lun:
                              format: int32
                              type: integer
                            readOnly:
                              type: boolean
                            targetWWNs:
                              items:
                                type: string
                              type: array
                            wwids:
                              items:
                                type: string
                              type: array
                          type: object
                        flexVolume:
                          properties:
                            driver:
                              type: string
                            fsType:
                              type: string
                            options:
                              additionalProperties:
                                type: string
                              type: object
                            readOnly:
                              type: boolean
                            secretRef:
                              properties:
                                name:
                                  type: string
                              required:
                              - name
                              type: object
                          required:
                          - driver
                          type: object
                        flocker:
                          properties:
                            datasetName:
                              type: string
                            datasetUUID:
                              type: string
                          type: object
                        gcePersistentDisk:
                          properties:
                            fsType:
                              type: string
                            partition:
                              format: int32
                              type: integer
                            pdName:
                              type: string
                            readOnly:
                              type: boolean
                          required:
                          - pdName
                          type: object
                        gitRepo:
                          properties:
                            directory:
                              type: string
                            repository:
                              type: string
                            revision:
                              type: string
                          required:
                          - repository
                          type: object
                        glusterfs:
                          properties:
                            endpoints:
                              type: string
                            path:
                              type: string
                            readOnly:
                              type: boolean
                          required:
                          - endpoints
                          - path
                          type: object
                        hostPath:
                          properties:
                            path:
                              type: string
                            type:
                              type: string
                          required:
                          - path
                          type: object
                        image:
                          properties:
                            pullPolicy:
                              type: string
                            reference:
                              type: string
                          type: object
                        iscsi:
                          properties:
                            chapAuthDiscovery:
                              type: boolean
                            chapAuthSession:
                              type: boolean
                            fsType:
                              type: string
                            initiatorName:
                              type: string
                            iqn:
                              type: string
                            iscsiInterface:
                              type: string
                            lun:
                              format: int32
                              type: integer
                            portals:
                              items:
                                type: string
                              type: array
                            readOnly:
                              type: boolean
                            secretRef:
                              properties:
                                name:
                                  type: string
                              required:
                              - name
                              type: object
                            targetPortal:
                              type: string
                          required:
                          - iqn
                          - lun
                          - targetPortal
                          type: object
                        name:
                          type: string
                        nfs:
                          properties:
                            path:
                              type: string
                            readOnly:
                              type: boolean
                            server:
                              type: string
                          required:
                          - path
                          - server
                          type: object
                        persistentVolumeClaim:
                          properties:
                            claimName:
                              type: string
                            readOnly:
                              type: boolean
                          required:
                          - claimName
                          type: object
                        photonPersistentDisk:
                          properties:
                            fsType:
                              type: string
                            pdID:
                              type: string
                          required:
                          - pdID
                          type: object
                        portworxVolume:
                          properties:
                            fsType:
                              type: string
                            readOnly:
                              type: boolean
                            volumeID:
                              type: string
                          required:
                          - volumeID
                          type: object
                        projected:
                          properties:
                            defaultMode:
                              format: int32
                              type: integer
                            sources:
                              items:
                                properties:
                                  clusterTrustBundle:
                                    properties:
                                      labelSelector:
                                        properties:
                                          matchExpressions:
                                            items:
                                              properties:
                                                key:
                                                  type: string
                                                operator:
                                                  type: string
                                                values:
                                                  items:
                                                    type: string
                                                  type: array
                                              required:
                                              - key
                                              - operator
                                              type: object
                                            type: array
                                          matchLabels:
                                            additionalProperties:
                                              type: string
                                            type: object
                                        type: object
                                      name:
                                        type: string
                                      optional:
                                        type: boolean
                                      path:
                                        type: string
                                      signerName:
                                        type: string
                                    required:
                                    - path
                                    type: object
                                  configMap:
                                    properties:
                                      items:
                                        items:
                                          properties:
                                            key:
                                              type: string
                                            mode:
                                              format: int32
                                              type: integer
                                            path:
                                              type: string
                                          required:
                                          - key
                                          - path
                                          type: object
                                        type: array
                                      name:
                                        type: string
                                      optional:
                                        type: boolean
                                    required:
                                    - name
                                    type: object
                                  downwardAPI:
                                    properties:
                                      items:
                                        items:
                                          properties:
                                            fieldRef:
                                              properties:
                                                apiVersion:
                                                  type: string
                                                fieldPath:
                                                  type: string
                                              required:
                                              - fieldPath
                                              type: object
                                            mode:
                                              format: int32
                                              type: integer
                                            path:
                                              type: string
                                            resourceFieldRef:
                                              properties:
                                                containerName:
                                                  type: string
                                                divisor:
                                                  nullable: true
                                                  x-kubernetes-int-or-string: true
                                                resource:
                                                  type: string
                                              required:
                                              - resource
                                              type: object
                                          required:
                                          - path
                                          type: object
                                        type: array
                                    type: object
                                  podCertificate:
                                    properties:
                                      certificateChainPath:
                                        type: string
                                      credentialBundlePath:
                                        type: string
                                      keyPath:
                                        type: string
                                      keyType:
                                        type: string
                                      maxExpirationSeconds:
                                        format: int32
                                        type: integer
                                      signerName:
                                        type: string
                                    required:
                                    - keyType
                                    - signerName
                                    type: object
                                  secret:
                                    properties:
                                      items:
                                        items:
                                          properties:
                                            key:
                                              type: string
                                            mode:
                                              format: int32
                                              type: integer
                                            path:
                                              type: string
                                          required:
                                          - key
                                          - path
                                          type: object
                                        type: array
                                      name:
                                        type: string
                                      optional:
                                        type: boolean
                                    required:
                                    - name
                                    type: object
                                  serviceAccountToken:
                                    properties:
                                      audience:
                                        type: string
                                      expirationSeconds:
                                        format: int64
                                        type: integer
                                      path:
                                        type: string
                                    required:
                                    - path
                                    type: object
                                type: object
                              type: array
                          type: object
                        quobyte:
                          properties:
                            group:
                              type: string
                            readOnly:
                              type: boolean
                            registry:
                              type: string
                            tenant:
                              type: string
                            user:
                              type: string
                            volume:
                              type: string
                          required:
                          - registry
                          - volume
                          type: object
                        rbd:
                          properties:
                            fsType:
                              type: string
                            image:
                              type: string
                            keyring:
                              type: string
                            monitors:
                              items:
                                type: string
                              type: array
                            pool:
                              type: string
                            readOnly:
                              type: boolean
                            secretRef:
                              properties:
                                name:
                                  type: string
                              required:
                              - name
                              type: object
                            user:
                              type: string
                          required:
                          - image
                          - monitors
                          type: object
                        scaleIO:
                          properties:
                            fsType:
                              type: string
                            gateway:
                              type: string
                            protectionDomain:
                              type: string
                            readOnly:
                              type: boolean
                            secretRef:
                              properties:
                                name:
                                  type: string
                              required:
                              - name
                              type: object
                            sslEnabled:
                              type: boolean
                            storageMode:
                              type: string
                            storagePool:
                              type: string
                            system:
                              type: string
                            volumeName:
                              type: string
                          required:
                          - gateway
                          - secretRef
                          - system
                          type: object
                        secret:
                          properties:
                            defaultMode:
                              format: int32
                              type: integer
                            items:
                              items:
                                properties:
                                  key:
                                    type: string
                                  mode:
                                    format: int32
                                    type: integer
                                  path:
                                    type: string
                                required:
                                - key
                                - path
                                type: object
                              type: array
                            optional:
                              type: boolean
                            secretName:
                              type: string
                          type: object
                        storageos:
                          properties:
                            fsType:
                              type: string
                            readOnly:
                              type: boolean
                            secretRef:
                              properties:
                                name:
                                  type: string
                              required:
                              - name
                              type: object
                            volumeName:
                              type: string
                            volumeNamespace:
                              type: string
                          type: object
                        vsphereVolume:
                          properties:
                            fsType:
                              type: string
                            storagePolicyID:
                              type: string
                            storagePolicyName:
                              type: string
                            volumePath:
                              type: string
                          required:
                          - volumePath
                          type: object
                      required:
                      - name
                      type: object
                    maxItems: 16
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
                    description: 'Maximum age of the data that a follower returns. A follower that cannot prove that its data is recent enough leaves the read to the leader. Has no effect with `leases: false`: then only leaders answer. A change restarts the nodes one by one. Default: 5s.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.reads.maxStaleness is not a duration: write a whole number above zero with ms, s, m or h, such as 60s'
                      rule: self.matches('^[1-9][0-9]*(ms|s|m|h)$')
                  plainPort:
                    default: Leaders
                    description: 'Which replica answers reads on the plain port, 6379. The value Followers has no effect with `leases: false`. A change restarts the nodes one by one. Default: Leaders.'
                    enum:
                    - Leaders
                    - Followers
                    type: string
                type: object
              repair:
                default:
                  after: 10m
                description: When the operator replaces the replicas of an unresponsive node.
                properties:
                  after:
                    default: 10m
                    description: 'How long a node may be unreachable before its replicas are recreated on other nodes, at least 1m. A node counts as unreachable when a majority of the nodes cannot reach it. A node that returns earlier keeps its replicas. Replicas on lost volumes are replaced at once. Default: 10m.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.repair.after is not a duration: write a whole number above zero with ms, s, m or h, such as 60s'
                      rule: self.matches('^[1-9][0-9]*(ms|s|m|h)$')
                type: object
              replicationFactor:
                default: 3
                description: 'Number of replicas of each shard, an odd number. 3 replicas tolerate one failure, and 5 tolerate two. With 1 replica, losing a volume loses all its data that is not archived. Can be changed at any time: replicas are added or removed while the cluster serves. Default: 3.'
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
                description: CPU and memory of each storage node. A node's caches follow from its memory limit, else from its request, else from a quarter of the machine's memory. A change restarts the nodes one by one.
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
                    description: CPU and memory that Kubernetes reserves for each pod.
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
              service:
                default:
                  annotations: {}
                  labels: {}
                  type: ClusterIP
                description: The Services that clients connect to. A change restarts nothing.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Annotations of the Services, such as those that configure a load balancer.
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Additional labels of the Services.
                    type: object
                  loadBalancerClass:
                    description: 'Implementation of the load balancers, for the type LoadBalancer. Default: that of the Kubernetes cluster.'
                    nullable: true
                    type: string
                  loadBalancerSourceRanges:
                    description: 'Networks that may connect, such as `10.0.0.0/8`, for the type LoadBalancer. Default: all.'
                    items:
                      type: string
                    nullable: true
                    type: array
                  perNode:
                    description: 'A Service `POD-ext` for each node, for Redis Cluster clients outside of Kubernetes. Clients of port 6379 do not need it. Default: none.'
                    nullable: true
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        default: {}
                        description: Annotations that are added to `spec.service.annotations` or replace them; `{pod}` in a value stands for the name of the pod.
                        type: object
                      announcedHost:
                        description: 'Host name of each node in `MOVED` and `CLUSTER SLOTS` replies, such as `{pod}.kv.example.com`, where `{pod}` stands for the name of the pod. The port is always 6380. All Redis Cluster clients must be able to reach it, also those within Kubernetes. Default: the pod''s name within Kubernetes.'
                        maxLength: 200
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: 'spec.service.perNode.announcedHost is not a host name with {pod} in it: write one such as {pod}.kv.example.com'
                          rule: self.matches('^[-a-z0-9.]*[{]pod[}][-a-z0-9.]*$')
                    type: object
                  type:
                    default: ClusterIP
                    description: 'Type of the Services. Default: ClusterIP.'
                    enum:
                    - ClusterIP
                    - NodePort
                    - LoadBalancer
                    type: string
                type: object
              shards:
                default: 16
                description: 'Number of shards that the keys are divided into, at most 512. Default: 16. Immutable; a restored cluster has the shards of its source.'
                format: int32
                type: integer
                x-kubernetes-validations:
                - message: 'spec.shards is out of bounds: choose between 1 and 512, 16 if in doubt'
                  rule: self >= 1 && self <= 512
                - message: 'spec.shards cannot be changed: create a new cluster and copy the data with strata-follow; a restore keeps the old shards'
                  rule: self == oldSelf
              slots:
                default: All
                description: 'Whether keys are spread over all 16,384 hash slots of Redis Cluster, or kept in one slot. Default: All. Immutable; a restored cluster keeps the layout of its source.'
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
                description: 'Additional tables. The default table always exists, and is configured by `spec.shards`, `spec.slots` and `spec.replicationFactor`. A client sees the table of the user it authenticates as. Tables are added, changed and dropped without a restart. Default: none.'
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
                      description: 'Secret entry with the password of the table''s user. That user has the table''s name, and may run all commands except administrative ones. A new password applies within seconds. Needs `spec.auth`. Default: no such user; `ACL SETUSER USER table=NAME` binds any user to the table.'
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
                      description: 'Number of shards that the table is created with. A KVLoad changes it to the number of shards of the load. All tables of a cluster together have at most 512. Default: 16. Immutable.'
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
                      description: 'Set this to Dropped to delete the table and all its keys. Only a dropped table can be removed from `spec.tables`. Default: Active.'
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
                description: Moves unused values from the volumes to the bucket. Requires `spec.archive`. If you remove this field, no more values move, and those in the bucket return to the volumes when clients use them.
                nullable: true
                properties:
                  coldAfter:
                    default: 168h
                    description: 'A value moves to the bucket when no client has read or written it for this long, at least 1m. Default: 168h.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.tiering.coldAfter is not a time of 1m or more: write a whole number above zero with m or h, such as 168h'
                      rule: self.matches('^[1-9][0-9]*[mh]$')
                type: object
              tls:
                description: 'TLS on the client ports. Adding or removing it restarts the nodes one by one; a new certificate restarts nothing. Default: none, plaintext.'
                nullable: true
                properties:
                  authorityOverlap:
                    default: 720h
                    description: 'Delay between publishing a new certificate authority in the ConfigMap and using it on the nodes. Clients must reload the ConfigMap within this time. Default: 720h.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.tls.authorityOverlap is not a duration: write a whole number above zero with ms, s, m or h, such as 60s'
                      rule: self.matches('^[1-9][0-9]*(ms|s|m|h)$')
                  clientCASecretRef:
                    description: 'Secret whose entry `ca.crt` lists certificate authorities. A client that uses TLS must show a certificate of one of them, and still authenticates as `spec.auth` says. Default: none, clients need no certificate.'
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
                  mode:
                    default: Required
                    description: 'Whether clients must use TLS. A change restarts the nodes one by one. Default: Required.'
                    enum:
                    - Required
                    - Optional
                    type: string
                  names:
                    default: []
                    description: DNS names or IP addresses that clients connect to. The operator adds them to the certificate that it issues. A certificate from `secretRef` must be valid for all of them or, if none are listed, for `NAME.NAMESPACE.svc` and `*.NAME-nodes.NAMESPACE.svc`.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 64
                    type: array
                  secretRef:
                    description: 'Secret with the certificate of the nodes in `tls.crt` and its key in `tls.key`, as cert-manager writes it. Default: the operator issues one, and publishes its authority in the ConfigMap `NAME-tls-ca`.'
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
              tracesEndpoint:
                description: 'OpenTelemetry collector that the storage nodes send traces to, by OTLP over gRPC, such as `http://collector.monitoring:4317`. A change restarts the nodes one by one. Default: none, no traces are recorded.'
                maxLength: 512
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: 'spec.tracesEndpoint is not a URL: write http:// or https://, a host and a port, such as http://collector.monitoring:4317'
                  rule: self.matches(r'^https?://[^\s"\\]+$')
              tracesOneIn:
                description: 'Sampling rate of traces: with the value N, one in N commands and uploads is traced. Used only with `tracesEndpoint`. A change restarts the nodes one by one. Default: 100.'
                format: int32
                maximum: 1000000000.0
                minimum: 1.0
                nullable: true
                type: integer
              update:
                default:
                  leaderDrainTimeout: 60s
                description: Settings of rolling restarts. The operator restarts one pod at a time, and only if every shard keeps a majority without that pod.
                properties:
                  leaderDrainTimeout:
                    default: 60s
                    description: 'How long a node refuses leadership after it has handed over its shards for a restart. The limit lets the node lead again if the operator fails before it restarts the pod. Default: 60s.'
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
                description: 'Zones to run in: values of the label `topology.kubernetes.io/zone` of the Kubernetes nodes. Each zone gets a StatefulSet of its own, and the replicas of a shard are placed in as many zones as possible. Default: none; Kubernetes then chooses the machines, and puts two pods on the same machine only if no other machine has room. Immutable.'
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
            description: State of a cluster, as the operator last saw it. It is recomputed at every reconciliation.
            nullable: true
            properties:
              access:
                description: The certificate and the users of the client ports, if any are declared.
                nullable: true
                properties:
                  certificateExpires:
                    description: When the certificate of the client ports expires.
                    format: date-time
                    nullable: true
                    type: string
                  loaded:
                    additionalProperties:
                      type: string
                    default: {}
                    description: Maps each Secret of `spec.tls` and `spec.auth.usersSecretRef` to the resourceVersion that all nodes have loaded. A Secret is not listed while its latest change is being rolled out or is rejected.
                    type: object
                type: object
              clusterId:
                description: UUID of the cluster. A restore keeps it.
                nullable: true
                type: string
              conditions:
                default: []
                description: The conditions `Ready`, `Available`, `Progressing` and `Degraded`; with `spec.tls` or `spec.auth.usersSecretRef` also `ClientAccessReady`. `LimitsFit` is present, and false, while `spec.limits` is far too small or too large for the nodes' memory.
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
                    description: Bytes that were not downloaded yet when the cluster began to serve.
                    format: int64
                    type: integer
                  reason:
                    default: ''
                    description: Why the cluster still needs its source.
                    type: string
                type: object
              featureLevel:
                description: The feature level, which decides to which versions the cluster can be rolled back.
                nullable: true
                properties:
                  current:
                    description: The level in effect.
                    format: int32
                    type: integer
                  supported:
                    description: The highest level that the operator and all nodes support. Absent while a node does not report.
                    format: int32
                    nullable: true
                    type: integer
                required:
                - current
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
                      description: Used space of the node's volume, in percent.
                      format: int32
                      nullable: true
                      type: integer
                    leaders:
                      description: Number of shards that the node leads.
                      format: int32
                      type: integer
                    leaving:
                      description: 'Whether the node is leaving the cluster: its replicas are being moved to other nodes.'
                      type: boolean
                    pod:
                      description: Name of the node's pod.
                      type: string
                    replicas:
                      description: Number of replicas on the node.
                      format: int32
                      type: integer
                    silentSince:
                      description: When the node stopped answering the operator.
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
                      description: Id of the node's volume. An emptied volume gets a new id.
                      nullable: true
                      type: string
                    version:
                      description: Software version of the node.
                      nullable: true
                      type: string
                    zone:
                      description: The node's zone; empty without `spec.zones`.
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
                description: Number of storage nodes that answer the operator, followed by `spec.nodes`, such as `3/3`.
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
                  description: A current problem, and when it began.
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
                    description: Expected end of the restore, at the current speed.
                    format: date-time
                    nullable: true
                    type: string
                  nodesDone:
                    default: ''
                    description: Number of nodes that have finished downloading, and the total number of nodes, such as `1/3`.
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
                description: Name of the KVRestore from which this cluster was last restored.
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
                    description: Shards whose state is unknown, because too few of their nodes answer the operator.
                    format: int32
                    type: integer
                type: object
              tables:
                description: The tables other than the default table.
                items:
                  description: A table.
                  properties:
                    load:
                      description: The running load that will replace this table.
                      nullable: true
                      properties:
                        message:
                          default: ''
                          description: The current step of the load, and its progress.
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
                        uid:
                          default: ''
                          description: UID of the KVLoad.
                          type: string
                      type: object
                    loadedBy:
                      description: UID of the KVLoad that last replaced this table.
                      nullable: true
                      type: string
                    loadedFrom:
                      description: Bucket path of the load that last replaced this table.
                      nullable: true
                      type: string
                    name:
                      default: ''
                      description: Name of the table.
                      type: string
                    phase:
                      default: Creating
                      description: Whether the table serves clients.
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
                      description: Lowest number of voting replicas among the table's shards.
                      format: int32
                      type: integer
                    shards:
                      default: 0
                      description: Number of shards of the table.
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
                    description: Current idle time after which a value moves to the bucket, such as 168h. It is shorter than `spec.tiering.coldAfter` while volumes are more than 70% full.
                    type: string
                  coldBytes:
                    description: Size of the values in the bucket, in bytes. Each value is stored once, not once per replica.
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
                    description: Reasons why the next pod cannot be restarted yet.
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
                description: Up to ten of the replicas that are being copied to other nodes.
                items:
                  description: A replica that is being copied to another node.
                  properties:
                    expectedEnd:
                      description: Expected end of the copy, at its average speed so far.
                      format: date-time
                      nullable: true
                      type: string
                    from:
                      description: Pod whose replica the copy replaces. Absent if the copy adds a replica to the shard.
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
                      description: Why the replica is copied.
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
