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
    - jsonPath: .status.conditions[?(@.type=="Mirroring")].reason
      name: Mirroring
      type: string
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
              A key-value cluster that speaks the Redis protocol. Its keys are divided into shards, and Raft replicates each shard on several storage nodes. If `spec.archive` is set, the data is also archived in an S3 bucket.

              If you lose the cluster and its volumes but still have the bucket, apply the same manifest again to restore the data.
            properties:
              archive:
                description: Continuous backup to an S3 bucket. The nodes upload their Raft log and periodic checkpoints (snapshots of each shard's data). Without an archive, the data is lost if the volumes are lost. You can add this field to a running cluster, which restarts the nodes one by one. You cannot remove it once archiving has begun.
                nullable: true
                properties:
                  abandon:
                    description: Gives up the archive with this id, and begins a new one at `path`, which must be empty. Earlier moments and backups cannot be restored from the new archive. The id is in `status.archive.id`. Needs feature level 8.
                    maxLength: 32
                    minLength: 1
                    nullable: true
                    type: string
                  abandonColdValues:
                    description: Gives up the cold values that were not copied to `path`. They cannot be read afterwards. Set it no later than `abandon`.
                    nullable: true
                    type: boolean
                  flushInterval:
                    default: 1s
                    description: 'Maximum time for which a node buffers committed writes before it uploads them to the bucket. If all volumes are lost, you lose roughly the writes of the last interval. A value below 10ms is treated as 10ms, and a value above 60s as 60s. Default: 1s.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.archive.flushInterval is not a duration: write a whole number above zero with ms, s, m or h, such as 60s'
                      rule: self.matches('^[1-9][0-9]*(ms|s|m|h)$')
                  holds:
                    description: 'Each hold pauses the cleanup of the archive until it expires. Declare one for a clone in another namespace or Kubernetes cluster: its KVRestore shows the entry in `status.hold`. Default: none.'
                    items:
                      description: Pauses the cleanup of an archive for a reader that the operator cannot see.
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
                    maxItems: 32
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  localLogBound:
                    description: 'Maximum size of the unarchived log that a node keeps while the bucket is unavailable, such as `5Gi`. `onStoreDown` decides what happens when the log reaches this size. The value must not exceed half of `spec.storage.size`. Default: a quarter of the volume, but not less than `spec.limits.log`.'
                    maxLength: 20
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.archive.localLogBound is not a size: write a whole number above zero with a unit, such as 20Gi'
                      rule: self.matches('^[1-9][0-9]*(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                  objectStoreRef:
                    description: KVObjectStore that describes the bucket. The reference changes only together with `abandon`, but you can change the credentials in the KVObjectStore's Secret.
                    properties:
                      name:
                        description: Name of the object.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  onStoreDown:
                    default: KeepThenRefuseWrites
                    description: 'What a node does when its unarchived log reaches `localLogBound`. With `KeepThenRefuseWrites`, the node rejects writes until uploads work again. With `KeepThenDrop`, the node drops the oldest unarchived entries, which leaves a gap in the archive. Default: KeepThenRefuseWrites.'
                    enum:
                    - KeepThenRefuseWrites
                    - KeepThenDrop
                    type: string
                  path:
                    description: Path (key prefix) in the bucket under which the cluster stores its archive. No other cluster may use the same path. The default is `NAMESPACE/NAME` of the KVCluster, so a cluster that is recreated from the same manifest finds its archive. It changes only together with `abandon`.
                    maxLength: 512
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.archive.path is not a path: write names of letters, digits, ''.'', ''_'' and ''-'', with ''/'' between them, such as shop/orders'
                      rule: self.matches('^[A-Za-z0-9._-]+(/[A-Za-z0-9._-]+)*$')
                  retention:
                    description: How far back a point-in-time restore can go, such as `168h`. The value must be at least 24h. Older data is deleted from the bucket, unless a KVBackup needs it. By default, nothing is deleted.
                    maxLength: 20
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.archive.retention is not a time of 24h or more: write a whole number of hours with h, such as 168h'
                      rule: self.matches('^(2[4-9]|[3-9][0-9]|[1-9][0-9]{2,5})h$')
                  trimEarlierIncarnations:
                    description: 'Whether `retention` also deletes what was archived under this path before the cluster''s last restore, including the backups of that time whose KVBackups were deleted. It takes effect from feature level 8 on. Default: false.'
                    type: boolean
                required:
                - objectStoreRef
                type: object
                x-kubernetes-validations:
                - fieldPath: .path
                  message: 'spec.archive.path cannot be changed: restore the old path, or begin a new archive by changing spec.archive.abandon in the same edit'
                  rule: (has(self.path) == has(oldSelf.path) && (!has(self.path) || self.path == oldSelf.path)) || has(self.abandon) != has(oldSelf.abandon) || (has(self.abandon) && self.abandon != oldSelf.abandon)
                - fieldPath: .objectStoreRef
                  message: 'spec.archive.objectStoreRef cannot be changed: to move the archive, copy the bucket and then change the endpoint of the KVObjectStore'
                  rule: self.objectStoreRef == oldSelf.objectStoreRef || has(self.abandon) != has(oldSelf.abandon) || (has(self.abandon) && self.abandon != oldSelf.abandon)
              auth:
                description: Authentication of clients. By default, clients need no password.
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
                    description: Secret that lists users in its entry `users.acl`. The format is that of a Redis ACL file, with one `user NAME RULE…` per line. The user `default` is disabled, unless `users.acl` lists it or `passwordSecretRef` is set.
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
                    dnsDelay: 35s
                    tolerance: 1
                  rate: 100Mi
                description: Settings for balancing shard leaders over the nodes, and the rate limit for copying replicas.
                properties:
                  leaders:
                    default:
                      dnsDelay: 35s
                      tolerance: 1
                    description: Settings for spreading shard leaders evenly over the nodes. Leaders do more work than followers.
                    properties:
                      dnsDelay:
                        default: 35s
                        description: 'Time after the start of a node during which clients may still resolve its name to an old address. Until then, the operator moves no leaders to it, and a rollout or drain does not go on to the next pod. Set it above the time for which your DNS servers and clients cache an answer. A change applies without a restart. Default: 35s.'
                        maxLength: 20
                        type: string
                        x-kubernetes-validations:
                        - message: 'spec.balance.leaders.dnsDelay is not a duration: write a whole number above zero with ms, s, m or h, such as 60s'
                          rule: self.matches('^[1-9][0-9]*(ms|s|m|h)$')
                      tolerance:
                        default: 1
                        description: 'Number of leaders that a node may have above or below its even share. If the difference is larger, the operator moves leaders between nodes. Default: 1.'
                        format: int32
                        maximum: 1024.0
                        minimum: 1.0
                        type: integer
                    type: object
                  load:
                    description: 'Whether leaders move away from a busy node to nodes that have less to do. The number of leaders on a node may then differ by more than `leaders.tolerance`. A change applies without a restart. Default: false.'
                    type: boolean
                  rate:
                    default: 100Mi
                    description: 'Maximum rate, in bytes per second, at which each node copies replicas to other nodes. The value must be at least 1M. Uploads of checkpoints and backups count against the same limit. A lower rate disturbs clients less; a higher rate replaces lost replicas sooner. A change applies at once, without a restart. Default: 100Mi.'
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
                description: Where the data of a new cluster comes from. Except for `sourceStoreRef`, these settings have no effect once the cluster has started.
                properties:
                  attachFirst:
                    default: false
                    description: 'If true, a restored cluster serves clients before it has downloaded its large files. A command that needs a missing file waits for the download, and fails with `LOADING` if the file does not arrive within 5 s. If false, the cluster downloads and verifies every file before it serves clients. Default: false.'
                    type: boolean
                  lostVolumes:
                    default: []
                    description: Names of pods whose volumes are permanently lost, such as `orders-a-0`. Before it starts a cluster, the operator waits for every pod to report what its volume holds. The operator does not wait for the pods listed here.
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                    maxItems: 256
                    type: array
                    x-kubernetes-list-type: set
                  policy:
                    default: RestoreIfExists
                    description: 'How the cluster starts if all its volumes are new. `InitOnly` starts an empty cluster, and fails if the cluster''s path in the bucket holds an archive. `RestoreOnly` restores from the bucket, and fails if there is no archive. `RestoreIfExists` restores if there is an archive, and starts empty otherwise. Under every policy, volumes that already hold the cluster''s data take precedence. Default: RestoreIfExists.'
                    enum:
                    - InitOnly
                    - RestoreOnly
                    - RestoreIfExists
                    type: string
                  restoreRef:
                    description: KVRestore that specifies the archive and the point in time to restore. Its mode must be `NewCluster`. By default, the cluster restores the latest state from its own path in the bucket.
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
                  sourceStoreRef:
                    description: KVObjectStore with which the nodes read the archive that is restored. Set it to the KVRestore's store if that has another endpoint, or its bucket needs other credentials. Remove it once the KVRestore is `Independent`, unless a `mirror.seed` reads from it. A change restarts the nodes one by one. By default, the nodes read with the store of `spec.archive`.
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
              changes:
                description: Whether the default table has the change stream `__changes__`. It needs `spec.archive` and feature level 6. A change needs no restart. Setting it to false ends the stream and its history. By default, a new table has no stream, and an existing stream goes on.
                nullable: true
                type: boolean
              checkpoint:
                default:
                  interval: 6h
                description: Settings for checkpoints, the snapshots of each shard's data in the archive. A restore loads the last checkpoint of each shard, and then replays the log written after that checkpoint.
                properties:
                  interval:
                    default: 6h
                    description: 'Maximum time between two checkpoints of a shard that receives writes. A shorter interval makes restores faster, but uploads more data. Default: 6h.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.checkpoint.interval is not a duration: write a whole number above zero with ms, s, m or h, such as 60s'
                      rule: self.matches('^[1-9][0-9]*(ms|s|m|h)$')
                type: object
              deletionPolicy:
                default:
                  volumes: Retain
                description: Whether deleting the KVCluster also deletes its volumes. The archive in the bucket is always kept.
                properties:
                  volumes:
                    default: Retain
                    description: 'Whether the volumes are kept or deleted when the KVCluster is deleted. Default: Retain.'
                    enum:
                    - Retain
                    - Delete
                    type: string
                type: object
              durability:
                description: 'When a write to the default table is acknowledged. It needs feature level 5. Default: when a majority of the replicas has it on disk.'
                nullable: true
                properties:
                  acknowledge:
                    default: Synced
                    description: 'What a majority of the replicas must have done. With `Synced`, the write is on their disks. With `Received`, it is in their memory, and a crash can lose the last second of acknowledged writes. Default: Synced.'
                    enum:
                    - Synced
                    - Received
                    type: string
                  zones:
                    description: 'The number of zones that must have a write: 1 or 2. With 2, a shard refuses writes while only one zone has an up-to-date replica of it. Three replicas in three zones do not need this. Default: 1.'
                    format: int32
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: 'durability.zones is out of bounds: choose 1 or 2'
                      rule: self == 1 || self == 2
                type: object
              featureLevel:
                description: 'Feature level of the cluster: a number that decides which data formats the nodes may write. The operator raises the cluster to this level once all nodes support it, without a restart. The level cannot be lowered. After a raise, Strata versions that do not support the new level can no longer run the cluster. By default, a new cluster starts at the highest level that the operator and the nodes support. An existing or restored cluster keeps its level by default.'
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
                description: 'Whether shard leaders use leases for reads. For 300 ms after a majority has confirmed a leader, that leader answers reads without contacting the other replicas. Reads are linearizable with or without leases, but leases make them several times cheaper. Set this to false if your hypervisor stops the clock of a paused virtual machine. A change restarts the nodes one by one. Default: true.'
                type: boolean
              limits:
                default:
                  connections: 10000
                  diskReserve: 256Mi
                description: Limits that each storage node enforces. A change restarts the nodes one by one.
                properties:
                  blockCache:
                    description: 'Size of the block cache and the record cache together, which all shards of a node share. Default: 35% of the node''s memory.'
                    maxLength: 20
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.limits.blockCache is not a size: write a whole number above zero with a unit, such as 20Gi'
                      rule: self.matches('^[1-9][0-9]*(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                  compactionRate:
                    description: 'Maximum number of bytes per second that RocksDB''s flushes and compactions write on each node, such as `80Mi`. Keep it below the throughput of the volume, so that the Raft log does not wait for them. Default: 128Mi for every four CPUs, at least 256Mi.'
                    maxLength: 20
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.limits.compactionRate is not a rate of 1M or more: write a whole number above zero with M, Mi, G or Gi, such as 100Mi'
                      rule: self.matches('^[1-9][0-9]*(Mi|Gi|Ti|M|G|T)$')
                  connections:
                    default: 10000
                    description: 'Maximum number of client connections per node, counting ports 6379 and 6380 together. Default: 10000.'
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    type: integer
                  diskReserve:
                    default: 256Mi
                    description: 'Minimum free disk space. A node with less free space rejects writes that add data. Deletes work until free space falls below half of this value. Default: 256Mi.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.limits.diskReserve is not a size: write a whole number above zero with a unit, such as 20Gi'
                      rule: self.matches('^[1-9][0-9]*(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                  log:
                    description: Target size of a node's Raft log on disk. When the log grows beyond this size, the node flushes memtables so that it can truncate the log. Entries that are not archived yet are not truncated, so the log can grow further, up to `spec.archive.localLogBound`. The default is 25% of the memory in `spec.resources`, or 512Mi if no memory is set there. The default is capped at 2Gi and at an eighth of the volume.
                    maxLength: 20
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.limits.log is not a size: write a whole number above zero with a unit, such as 20Gi'
                      rule: self.matches('^[1-9][0-9]*(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                  loops:
                    description: 'Number of shard loops of each node: the threads that evaluate and apply writes. A shard uses one loop, so a cluster uses all of them only with at least as many shards as nodes times loops. Default: half of the CPUs that the container may use, but at most one for each 256Mi of memory.'
                    format: int32
                    maximum: 64.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  writeBuffer:
                    description: 'Total size of RocksDB''s memtables on a node. Default: 12% of the node''s memory, at most 4Gi.'
                    maxLength: 20
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.limits.writeBuffer is not a size: write a whole number above zero with a unit, such as 20Gi'
                      rule: self.matches('^[1-9][0-9]*(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                type: object
              mirror:
                description: The other cluster that has the default table. A standby follows it. A primary watches it for a second primary, and follows it after a switchover. It needs `changes`. A change restarts no storage node.
                nullable: true
                properties:
                  address:
                    description: Host and port of the other cluster for plain clients, such as `orders.east.example:6379`.
                    maxLength: 260
                    type: string
                    x-kubernetes-validations:
                    - message: 'the address of a mirror is not HOST:PORT: write it like orders.east.example:6379, without a scheme or a user'
                      rule: self.matches(r'^([A-Za-z0-9][-A-Za-z0-9.]*|\[[0-9A-Fa-f:.]+\]):[0-9]{1,5}$')
                  local:
                    description: How the mirror reaches its own cluster. You need it only with `spec.tls.secretRef` or `spec.tls.clientCASecretRef`.
                    nullable: true
                    properties:
                      address:
                        description: 'Host and port of this cluster. Its certificate must be valid for the host. Default: `NAME.NAMESPACE.svc:6379`.'
                        maxLength: 260
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: 'the address of a mirror is not HOST:PORT: write it like orders.east.example:6379, without a scheme or a user'
                          rule: self.matches(r'^([A-Za-z0-9][-A-Za-z0-9.]*|\[[0-9A-Fa-f:.]+\]):[0-9]{1,5}$')
                      tlsSecretRef:
                        description: Secret with a client certificate in `tls.crt` and `tls.key`. With `spec.tls.secretRef`, it also has this cluster's CA in `ca.crt`. By default, the mirror shows no certificate, and trusts the operator's CA or the `ca.crt` of `spec.tls.secretRef`.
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
                  secretRef:
                    description: Secret entry with the password of that user. A new password needs no restart. By default, the mirror does not log in.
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
                  seed:
                    description: Lets a standby of `spec.tables` copy its source again when it cannot follow it, while all other tables go on. Needs feature level 13. By default, such a standby stays as it is.
                    nullable: true
                    properties:
                      discard:
                        description: Confirms that a seed may drop data which only this standby holds. Copy it from `status.mirror.tables[].seed.confirmation`. It counts only for the data that the standby holds then. By default, the standby keeps such data and waits.
                        maxLength: 16
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: 'mirror.seed.discard is not a confirmation: copy it from status.mirror.tables, in quotes'
                          rule: self.matches('^[0-9a-f]{16}$')
                      path:
                        description: Path of the other cluster's archive, such as `shop/orders`. It is read from the store of `spec.bootstrap.sourceStoreRef`, or without that field from the store of `spec.archive`.
                        maxLength: 512
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: 'mirror.seed.path is not a path: write that of the other cluster''s archive, such as shop/orders'
                          rule: self.matches('^[A-Za-z0-9._-]+(/[A-Za-z0-9._-]+)*$')
                    required:
                    - path
                    type: object
                  tls:
                    description: 'TLS to the other cluster. Write `tls: {}` to trust the public certificate authorities. By default, the mirror connects without TLS.'
                    nullable: true
                    properties:
                      secretRef:
                        description: Secret with the CA of the other cluster in `ca.crt`, and with `tls.crt` and `tls.key` if that cluster wants a client certificate.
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
                  user:
                    description: 'User in the other cluster. Its table is the one that is mirrored. It needs the rules `%R~* +mirror|status +mirror|read`. A table of `spec.tables` must name one. Default: the user `default`.'
                    maxLength: 128
                    nullable: true
                    pattern: ^[A-Za-z0-9._-]+$
                    type: string
                required:
                - address
                type: object
                x-kubernetes-validations:
                - message: 'mirror.user needs a password: set mirror.secretRef'
                  rule: '!has(self.user) || has(self.secretRef)'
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
                    description: 'Whether the operator creates a NetworkPolicy. The policy opens the client ports to the peers listed in `clients`, and the metrics port to everybody. Only the storage nodes and the operator may connect to the internal ports. If false, the operator deletes the policy that it created. Default: true.'
                    type: boolean
                type: object
              nodes:
                description: Number of storage nodes. Each node is a pod with a volume. The nodes are distributed evenly over `spec.zones`. You can change the number at any time, in the manifest or with `kubectl scale`. When you scale up, the new nodes receive replicas of existing shards. When you scale down, the operator moves the replicas off the surplus nodes, and then deletes those nodes and their volumes.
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
                description: Additional settings for the pods of the storage nodes. A change restarts the nodes one by one.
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
                    description: Additional annotations. To trigger a rolling restart, change an annotation.
                    type: object
                  containerSecurityContext:
                    description: 'Security context of the node''s container. It replaces the whole default, and is not merged with it. Default: a read-only root file system, no capabilities, no privilege escalation.'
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
                    description: 'PriorityClass of the pods. Default: the Kubernetes cluster''s default PriorityClass.'
                    nullable: true
                    type: string
                  securityContext:
                    description: Security context of the pods. It replaces the whole default, and is not merged with it. The default sets the user, group and fsGroup to 65532, and the seccomp profile to RuntimeDefault.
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
                    description: Name of an existing ServiceAccount that the pods run as. By default, the pods use the ServiceAccount in the KVObjectStore's `webIdentity`. Without `webIdentity`, the operator creates the ServiceAccount `NAME-nodes` for them.
                    nullable: true
                    type: string
                  sidecars:
                    default: []
                    description: Additional containers, as in a Pod. They start before the node's container, and stop after it.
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
                    description: Tolerations, as in a Pod.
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
              quota:
                description: 'What the default table may take of the cluster. It needs feature level 12. Default: no limits.'
                nullable: true
                properties:
                  commandsPerSecondPerNode:
                    description: 'Each node delays the table''s commands beyond this rate. Default: no limit.'
                    format: int32
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: 'quota.commandsPerSecondPerNode is below 1: raise it, or remove it to have no limit'
                      rule: self >= 1
                  storage:
                    description: 'At this size, the table refuses commands that may add data, until it is below 95% of it. One replica of each shard counts, as it lies on the volume. Cold data in the bucket does not. Default: no limit.'
                    maxLength: 20
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'quota.storage is not a size: write a whole number above zero with a unit of M or more, such as 200Gi'
                      rule: self.matches('^[1-9][0-9]{0,3}(Pi|P)$|^[1-9][0-9]{0,6}(Mi|Gi|Ti|M|G|T)$')
                  writeBytesPerSecondPerNode:
                    description: 'Each node delays the table''s writes while their arguments exceed this size per second. Default: no limit.'
                    maxLength: 20
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'quota.writeBytesPerSecondPerNode is not a size: write a whole number above zero with a unit, such as 10Mi'
                      rule: self.matches('^[1-9][0-9]{0,6}(Ki|Mi|Gi|k|M|G)$')
                type: object
              reads:
                default:
                  maxStaleness: 5s
                  plainPort: Leaders
                description: Reads from followers.
                properties:
                  maxStaleness:
                    default: 5s
                    description: 'Maximum age of the data that a follower returns. If a follower cannot be sure that its data is that recent, the leader answers the read instead. With `leases: false`, only leaders answer reads, and this field has no effect. A change restarts the nodes one by one. Default: 5s.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.reads.maxStaleness is not a duration: write a whole number above zero with ms, s, m or h, such as 60s'
                      rule: self.matches('^[1-9][0-9]*(ms|s|m|h)$')
                  plainPort:
                    default: Leaders
                    description: 'Which replicas answer reads on port 6379, the port for clients without Redis Cluster support. With `Leaders`, reads are linearizable. With `Followers`, a read may return data that is up to `maxStaleness` old. `Followers` has no effect if `spec.leases` is false. A change restarts the nodes one by one. Default: Leaders.'
                    enum:
                    - Leaders
                    - Followers
                    type: string
                type: object
              repair:
                default:
                  after: 10m
                description: Settings for replacing the replicas of an unreachable node.
                properties:
                  acceptDataLoss:
                    description: 'Tokens of quarantined stores, from `status.members[].quarantine.token`. Each of these stores goes on with the data that it has left, so acknowledged writes may be lost. Use this only if the other replicas cannot come back. A token names one quarantine, and has no effect afterwards. The token of a `ShardsLost` or `RecoveryRefused` problem lets a shard go on from a gap in its archive. Default: none.'
                    items:
                      pattern: ^[0-9a-f]{16}$
                      type: string
                    maxItems: 256
                    type: array
                  after:
                    default: 10m
                    description: 'How long a node may be unreachable before the operator recreates its replicas on other nodes. A value below 1m is treated as 1m. A node counts as unreachable when a majority of the nodes cannot reach it. A node that returns within this time keeps its replicas. If a node''s volume is lost, its replicas are replaced at once. Default: 10m.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.repair.after is not a duration: write a whole number above zero with ms, s, m or h, such as 60s'
                      rule: self.matches('^[1-9][0-9]*(ms|s|m|h)$')
                  lostStores:
                    description: 'Ids of stores that are gone for good, from `status.quorumLost`. Shards that have no quorum without them go on from one survivor, and may lose their last writes. The stores can never return, and their volumes are deleted. Make sure that their machines are off. `kubectl strata recover` sets this field. It needs feature level 4. Default: none.'
                    items:
                      pattern: ^[0-9a-f]{16}$
                      type: string
                    maxItems: 256
                    type: array
                type: object
              replicationFactor:
                default: 3
                description: 'Number of replicas of each shard. The number must be odd. Three replicas tolerate one failure, and five tolerate two. With one replica, a lost volume means the loss of all data on it that is not archived yet. You can change the number at any time, and the cluster keeps serving while replicas are added or removed. Default: 3.'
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
                description: CPU and memory of each storage node. A node sizes its caches according to its memory limit, or to its memory request if there is no limit. If its pod has neither, the node may use a quarter of the machine's memory. Without any request or limit, the pods of a new cluster request 100m CPU and 512Mi of memory. A change restarts the nodes one by one.
                properties:
                  limits:
                    default: {}
                    description: Maximum CPU and memory of each pod. A node that exceeds its memory limit is killed. The memory limit must be at least 64Mi larger than the sum of `spec.limits.blockCache` and `spec.limits.writeBuffer`.
                    properties:
                      cpu:
                        description: 'CPU cores, such as `2`, `500m` or `"0.5"`; a fraction needs the quotes. Default: not set.'
                        maxLength: 20
                        nullable: true
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: 'cpu is not a quantity: write a number with or without a unit, such as 2, 500m or 8Gi'
                          rule: type(self) == int || isQuantity(self)
                      memory:
                        description: 'Memory, such as `8Gi`. Default: not set.'
                        maxLength: 20
                        nullable: true
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: 'memory is not a quantity: write a number with or without a unit, such as 2, 500m or 8Gi'
                          rule: type(self) == int || isQuantity(self)
                    type: object
                  requests:
                    default: {}
                    description: CPU and memory that Kubernetes reserves for each pod.
                    properties:
                      cpu:
                        description: 'CPU cores, such as `2`, `500m` or `"0.5"`; a fraction needs the quotes. Default: not set.'
                        maxLength: 20
                        nullable: true
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: 'cpu is not a quantity: write a number with or without a unit, such as 2, 500m or 8Gi'
                          rule: type(self) == int || isQuantity(self)
                      memory:
                        description: 'Memory, such as `8Gi`. Default: not set.'
                        maxLength: 20
                        nullable: true
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: 'memory is not a quantity: write a number with or without a unit, such as 2, 500m or 8Gi'
                          rule: type(self) == int || isQuantity(self)
                    type: object
                type: object
              role:
                description: Who writes to a table.
                enum:
                - Primary
                - Standby
                nullable: true
                type: string
              scrub:
                description: 'How often each node reads all its files to find damage. A change restarts the nodes one by one. Default: once a week.'
                nullable: true
                properties:
                  enabled:
                    default: true
                    description: 'Whether the nodes scrub. If false, damage is found only when the data is needed. Default: true.'
                    type: boolean
                  interval:
                    default: 168h
                    description: 'Time from the start of one pass to the start of the next. The minimum is 1m, and a value above 8760h is treated as 8760h. Default: 168h.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.scrub.interval is not a time of 1m or more: write a whole number above zero with m or h, such as 168h'
                      rule: self.matches('^[1-9][0-9]*[mh]$')
                type: object
              service:
                default:
                  annotations: {}
                  labels: {}
                  type: ClusterIP
                description: The Services that clients connect to. A change does not restart any pod.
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
                    description: 'The `loadBalancerClass` of the Services, if `type` is `LoadBalancer`. Default: the Kubernetes cluster''s default load balancer.'
                    nullable: true
                    type: string
                  loadBalancerSourceRanges:
                    description: 'IP ranges that may connect if `type` is `LoadBalancer`, such as `10.0.0.0/8`. Default: all addresses.'
                    items:
                      type: string
                    nullable: true
                    type: array
                  perNode:
                    description: Creates a Service named `POD-ext` for each pod, so that Redis Cluster clients outside Kubernetes can reach every node. Clients on port 6379 do not need these Services. By default, they are not created.
                    nullable: true
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        default: {}
                        description: Annotations of the per-node Services. They are merged with `spec.service.annotations`, and take precedence if a key is in both. `{pod}` in a value is replaced by the name of the pod.
                        type: object
                      announcedHost:
                        description: 'Host name that each node announces in `MOVED` and `CLUSTER SLOTS` replies, such as `{pod}.kv.example.com`. `{pod}` is replaced by the name of the pod. The announced port is always 6380. All Redis Cluster clients must be able to reach this address, including clients inside Kubernetes. Default: the pod''s DNS name inside Kubernetes.'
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
                description: 'Number of shards that the cluster starts with, at most 512. Default: 16. Immutable. A restored cluster ignores this field, and has as many shards as the cluster that it was restored from.'
                format: int32
                type: integer
                x-kubernetes-validations:
                - message: 'spec.shards is out of bounds: choose between 1 and 512, 16 if in doubt'
                  rule: self >= 1 && self <= 512
                - message: 'spec.shards cannot be changed: set spec.split.minShards to get more'
                  rule: self == oldSelf
              slots:
                default: All
                description: 'How keys are assigned to hash slots. With `All`, keys are spread over 16,384 slots, as in Redis Cluster. With `One`, all keys are in one slot and one shard, so a transaction or script may use any keys. Default: All. Immutable. A restored cluster keeps the setting of the cluster that it was restored from.'
                enum:
                - All
                - One
                type: string
                x-kubernetes-validations:
                - message: 'spec.slots cannot be changed: create a new cluster, and copy the data into it by Redis clients'
                  rule: self == oldSelf
              split:
                description: 'When the shards of the default table are split, while it serves clients. Splits need feature level 4 and `spec.slots: All`. Default: a shard is split above 32Gi.'
                nullable: true
                properties:
                  aboveSize:
                    description: 'A shard is split when its keys and values take more than this on one node. Cold values in the bucket do not count. A value below 64Mi is treated as 64Mi. To turn this off, give a size that no volume has, such as `1Pi`. Such splits end when the cluster has 384 shards. Default: 32Gi, doubled for every 128 shards of the cluster.'
                    maxLength: 20
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'split.aboveSize is not a size: write a whole number above zero with a unit, such as 20Gi'
                      rule: self.matches('^[1-9][0-9]*(Mi|Gi|Ti|Pi|M|G|T|P)$')
                  byLoad:
                    description: 'Whether a shard is split when it is too busy for one shard loop or one node, in both its one-minute and its ten-minute average. Default: false.'
                    type: boolean
                  minShards:
                    description: 'The shard with the most slots is split until the table has this many shards. A cluster has at most 512 in all its tables together. Lowering the number changes nothing. Default: not set.'
                    format: int32
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: 'split.minShards is out of bounds: choose between 1 and 512'
                      rule: self >= 1 && self <= 512
                type: object
              storage:
                description: Volume of each storage node.
                properties:
                  className:
                    description: 'StorageClass of the volumes. Default: the default class of the Kubernetes cluster. You can add or correct it until the first volume is bound, but not remove it.'
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  size:
                    description: Size of each volume, such as `20Gi`. You can raise the size if the StorageClass has `allowVolumeExpansion`. The volumes then grow while the nodes keep running. If Kubernetes rejects the new size, the condition `Degraded` gives the reason, and you can go back to the old size.
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.storage.size is not a size: write a whole number above zero with a unit, such as 20Gi'
                      rule: self.matches('^[1-9][0-9]*(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')
                required:
                - size
                type: object
              tables:
                default: []
                description: 'Additional tables. A table is a separate keyspace with its own shards. The table `default` always exists, and is configured by `spec.shards`, `spec.slots` and `spec.replicationFactor`. Each user belongs to one table, and a client sees only the table of its user. Adding, changing or dropping a table needs no restart. Default: none.'
                items:
                  description: A keyspace with its own shards, replicas, users, channels and functions.
                  properties:
                    changes:
                      description: Whether the table has a change stream, as in `spec.changes`, which does not apply to it.
                      nullable: true
                      type: boolean
                    durability:
                      description: 'When a write to the table is acknowledged, as in `spec.durability`, which does not apply to it. Default: when a majority has it on disk.'
                      nullable: true
                      properties:
                        acknowledge:
                          default: Synced
                          description: 'What a majority of the replicas must have done. With `Synced`, the write is on their disks. With `Received`, it is in their memory, and a crash can lose the last second of acknowledged writes. Default: Synced.'
                          enum:
                          - Synced
                          - Received
                          type: string
                        zones:
                          description: 'The number of zones that must have a write: 1 or 2. With 2, a shard refuses writes while only one zone has an up-to-date replica of it. Three replicas in three zones do not need this. Default: 1.'
                          format: int32
                          nullable: true
                          type: integer
                          x-kubernetes-validations:
                          - message: 'durability.zones is out of bounds: choose 1 or 2'
                            rule: self == 1 || self == 2
                      type: object
                    mirror:
                      description: The other cluster that has the table, as in `spec.mirror`, which does not apply to it.
                      nullable: true
                      properties:
                        address:
                          description: Host and port of the other cluster for plain clients, such as `orders.east.example:6379`.
                          maxLength: 260
                          type: string
                          x-kubernetes-validations:
                          - message: 'the address of a mirror is not HOST:PORT: write it like orders.east.example:6379, without a scheme or a user'
                            rule: self.matches(r'^([A-Za-z0-9][-A-Za-z0-9.]*|\[[0-9A-Fa-f:.]+\]):[0-9]{1,5}$')
                        local:
                          description: How the mirror reaches its own cluster. You need it only with `spec.tls.secretRef` or `spec.tls.clientCASecretRef`.
                          nullable: true
                          properties:
                            address:
                              description: 'Host and port of this cluster. Its certificate must be valid for the host. Default: `NAME.NAMESPACE.svc:6379`.'
                              maxLength: 260
                              nullable: true
                              type: string
                              x-kubernetes-validations:
                              - message: 'the address of a mirror is not HOST:PORT: write it like orders.east.example:6379, without a scheme or a user'
                                rule: self.matches(r'^([A-Za-z0-9][-A-Za-z0-9.]*|\[[0-9A-Fa-f:.]+\]):[0-9]{1,5}$')
                            tlsSecretRef:
                              description: Secret with a client certificate in `tls.crt` and `tls.key`. With `spec.tls.secretRef`, it also has this cluster's CA in `ca.crt`. By default, the mirror shows no certificate, and trusts the operator's CA or the `ca.crt` of `spec.tls.secretRef`.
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
                        secretRef:
                          description: Secret entry with the password of that user. A new password needs no restart. By default, the mirror does not log in.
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
                        seed:
                          description: Lets a standby of `spec.tables` copy its source again when it cannot follow it, while all other tables go on. Needs feature level 13. By default, such a standby stays as it is.
                          nullable: true
                          properties:
                            discard:
                              description: Confirms that a seed may drop data which only this standby holds. Copy it from `status.mirror.tables[].seed.confirmation`. It counts only for the data that the standby holds then. By default, the standby keeps such data and waits.
                              maxLength: 16
                              nullable: true
                              type: string
                              x-kubernetes-validations:
                              - message: 'mirror.seed.discard is not a confirmation: copy it from status.mirror.tables, in quotes'
                                rule: self.matches('^[0-9a-f]{16}$')
                            path:
                              description: Path of the other cluster's archive, such as `shop/orders`. It is read from the store of `spec.bootstrap.sourceStoreRef`, or without that field from the store of `spec.archive`.
                              maxLength: 512
                              minLength: 1
                              type: string
                              x-kubernetes-validations:
                              - message: 'mirror.seed.path is not a path: write that of the other cluster''s archive, such as shop/orders'
                                rule: self.matches('^[A-Za-z0-9._-]+(/[A-Za-z0-9._-]+)*$')
                          required:
                          - path
                          type: object
                        tls:
                          description: 'TLS to the other cluster. Write `tls: {}` to trust the public certificate authorities. By default, the mirror connects without TLS.'
                          nullable: true
                          properties:
                            secretRef:
                              description: Secret with the CA of the other cluster in `ca.crt`, and with `tls.crt` and `tls.key` if that cluster wants a client certificate.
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
                        user:
                          description: 'User in the other cluster. Its table is the one that is mirrored. It needs the rules `%R~* +mirror|status +mirror|read`. A table of `spec.tables` must name one. Default: the user `default`.'
                          maxLength: 128
                          nullable: true
                          pattern: ^[A-Za-z0-9._-]+$
                          type: string
                      required:
                      - address
                      type: object
                      x-kubernetes-validations:
                      - message: 'mirror.user needs a password: set mirror.secretRef'
                        rule: '!has(self.user) || has(self.secretRef)'
                    name:
                      description: Name of the table. The user that `passwordSecretRef` creates has the same name.
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: 'spec.tables[].name is not a name of a table: write lowercase letters, digits and ''-'', and not default, which every cluster has'
                        rule: self != 'default' && self.matches('^[a-z0-9][-a-z0-9]*$')
                    passwordSecretRef:
                      description: Secret entry with the password of the table's user. That user has the same name as the table, and may run all commands except administrative ones. A new password takes effect within seconds. This field requires `spec.auth`. Without this field, no user is created for the table. You can also bind any other user to the table with `ACL SETUSER USER table=NAME`.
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
                    quota:
                      description: 'What the table may take of the cluster, as in `spec.quota`, which does not apply to it. Default: no limits.'
                      nullable: true
                      properties:
                        commandsPerSecondPerNode:
                          description: 'Each node delays the table''s commands beyond this rate. Default: no limit.'
                          format: int32
                          nullable: true
                          type: integer
                          x-kubernetes-validations:
                          - message: 'quota.commandsPerSecondPerNode is below 1: raise it, or remove it to have no limit'
                            rule: self >= 1
                        storage:
                          description: 'At this size, the table refuses commands that may add data, until it is below 95% of it. One replica of each shard counts, as it lies on the volume. Cold data in the bucket does not. Default: no limit.'
                          maxLength: 20
                          nullable: true
                          type: string
                          x-kubernetes-validations:
                          - message: 'quota.storage is not a size: write a whole number above zero with a unit of M or more, such as 200Gi'
                            rule: self.matches('^[1-9][0-9]{0,3}(Pi|P)$|^[1-9][0-9]{0,6}(Mi|Gi|Ti|M|G|T)$')
                        writeBytesPerSecondPerNode:
                          description: 'Each node delays the table''s writes while their arguments exceed this size per second. Default: no limit.'
                          maxLength: 20
                          nullable: true
                          type: string
                          x-kubernetes-validations:
                          - message: 'quota.writeBytesPerSecondPerNode is not a size: write a whole number above zero with a unit, such as 10Mi'
                            rule: self.matches('^[1-9][0-9]{0,6}(Ki|Mi|Gi|k|M|G)$')
                      type: object
                    replicationFactor:
                      description: 'Number of replicas of each shard. The number must be odd. You can change it while the table serves clients. Default: `spec.replicationFactor`.'
                      format: int32
                      maximum: 9.0
                      minimum: 1.0
                      nullable: true
                      type: integer
                    role:
                      description: Who writes to a table.
                      enum:
                      - Primary
                      - Standby
                      nullable: true
                      type: string
                    shards:
                      default: 16
                      description: 'Number of shards that the table is created with. After a KVLoad, the table has as many shards as the loaded data set. A cluster can have at most 512 shards in all its tables together. Default: 16. Immutable.'
                      format: int32
                      maximum: 511.0
                      minimum: 1.0
                      type: integer
                      x-kubernetes-validations:
                      - message: 'spec.tables[].shards cannot be changed: set its split.minShards to get more'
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
                    split:
                      description: 'When the table''s shards are split, as in `spec.split`, which does not apply to it. Default: a shard is split above 32Gi.'
                      nullable: true
                      properties:
                        aboveSize:
                          description: 'A shard is split when its keys and values take more than this on one node. Cold values in the bucket do not count. A value below 64Mi is treated as 64Mi. To turn this off, give a size that no volume has, such as `1Pi`. Such splits end when the cluster has 384 shards. Default: 32Gi, doubled for every 128 shards of the cluster.'
                          maxLength: 20
                          nullable: true
                          type: string
                          x-kubernetes-validations:
                          - message: 'split.aboveSize is not a size: write a whole number above zero with a unit, such as 20Gi'
                            rule: self.matches('^[1-9][0-9]*(Mi|Gi|Ti|Pi|M|G|T|P)$')
                        byLoad:
                          description: 'Whether a shard is split when it is too busy for one shard loop or one node, in both its one-minute and its ten-minute average. Default: false.'
                          type: boolean
                        minShards:
                          description: 'The shard with the most slots is split until the table has this many shards. A cluster has at most 512 in all its tables together. Lowering the number changes nothing. Default: not set.'
                          format: int32
                          nullable: true
                          type: integer
                          x-kubernetes-validations:
                          - message: 'split.minShards is out of bounds: choose between 1 and 512'
                            rule: self >= 1 && self <= 512
                      type: object
                    state:
                      default: Active
                      description: 'Set this to Dropped to delete the table and all its keys. Only a dropped table can be removed from `spec.tables`. Default: Active.'
                      enum:
                      - Active
                      - Dropped
                      type: string
                    tiering:
                      description: Which data of the table moves to the bucket, beside the large values that `spec.tiering` moves.
                      nullable: true
                      properties:
                        rows:
                          default: false
                          description: 'Whether the table''s rows move, as in `spec.tiering.rows`, which does not apply to it. `spec.tiering.coldAfter` does. Default: false.'
                          type: boolean
                      type: object
                    transactions:
                      description: Which keys one transaction, script or command may combine.
                      enum:
                      - Slot
                      - Table
                      nullable: true
                      type: string
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .role
                    message: 'role Standby needs a primary to follow: set mirror'
                    rule: '!has(self.role) || self.role != ''Standby'' || has(self.mirror)'
                  - fieldPath: .changes
                    message: 'mirror needs the table''s change stream: set changes to true'
                    rule: '!has(self.mirror) || (has(self.changes) && self.changes)'
                  - fieldPath: .mirror
                    message: 'spec.tables[].mirror needs a user, who selects the table in the other cluster: set mirror.user'
                    rule: '!has(self.mirror) || has(self.mirror.user)'
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              tiering:
                description: Moves values that clients have not used recently from the volumes to the bucket. Requires `spec.archive`. If you remove this field, no more values move to the bucket. Values that are already in the bucket return to the volumes when clients use them.
                nullable: true
                properties:
                  coldAfter:
                    default: 168h
                    description: 'A value moves to the bucket when no client has read or written it for this long. The minimum is 1m. Default: 168h.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.tiering.coldAfter is not a time of 1m or more: write a whole number above zero with m or h, such as 168h'
                      rule: self.matches('^[1-9][0-9]*[mh]$')
                  rows:
                    description: 'Whether the default table also moves small keys, values of any size, and the old entries of streams. Without it, keys and values of up to 1 KiB stay on the volumes. Requires `spec.archive.retention` and feature level 11. If you turn it off, rows that have moved stay in the bucket until clients use them. Default: false.'
                    type: boolean
                type: object
              tls:
                description: TLS on the client ports. Adding or removing this field restarts the nodes one by one. Replacing the certificate needs no restart. By default, clients connect without TLS.
                nullable: true
                properties:
                  authorityOverlap:
                    default: 720h
                    description: 'Time that clients get to trust a new CA when the operator replaces its CA. The operator publishes the new CA in the ConfigMap `NAME-tls-ca` at once, but the nodes keep their old certificate for this long. Clients must reload the ConfigMap within this time. Default: 720h.'
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: 'spec.tls.authorityOverlap is not a duration: write a whole number above zero with ms, s, m or h, such as 60s'
                      rule: self.matches('^[1-9][0-9]*(ms|s|m|h)$')
                  clientCASecretRef:
                    description: Secret with the CA certificates for verifying clients, in the entry `ca.crt`. A client that uses TLS must present a certificate signed by one of these CAs. The certificate does not replace the login that `spec.auth` requires. By default, clients need no certificate.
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
                    description: DNS names or IP addresses that clients connect to. The operator adds them to the certificate that it issues. If you supply your own certificate in `secretRef`, it must be valid for all these names, and for the hosts of `spec.service.perNode.announcedHost`. If you set neither `names` nor `announcedHost`, it must be valid for `NAME.NAMESPACE.svc` and `*.NAME-nodes.NAMESPACE.svc`.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 64
                    type: array
                  secretRef:
                    description: Secret with the server certificate in `tls.crt` and its private key in `tls.key`. A Secret written by cert-manager has this format. By default, the operator issues the certificate, and publishes the CA certificate in the ConfigMap `NAME-tls-ca`.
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
                description: URL of the OpenTelemetry collector that receives the traces of the storage nodes, such as `http://collector.monitoring:4317`. The protocol is OTLP over gRPC. A change restarts the nodes one by one. By default, no traces are recorded.
                maxLength: 512
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: 'spec.tracesEndpoint is not a URL: write http:// or https://, a host and a port, such as http://collector.monitoring:4317'
                  rule: self.matches(r'^https?://[^\s"\\]+$')
              tracesOneIn:
                description: 'Sampling rate of traces. With the value N, a node traces one in N commands and one in N uploads to the bucket. This field has an effect only if `tracesEndpoint` is set. A change restarts the nodes one by one. Default: 100.'
                format: int32
                maximum: 1000000000.0
                minimum: 1.0
                nullable: true
                type: integer
              transactions:
                description: Which keys one transaction, script or command may combine.
                enum:
                - Slot
                - Table
                nullable: true
                type: string
              update:
                default:
                  leaderDrainTimeout: 60s
                description: Settings of rolling restarts. The operator restarts one pod at a time, and only if every shard keeps a majority without that pod.
                properties:
                  leaderDrainTimeout:
                    default: 60s
                    description: 'Before a restart, a node transfers its shard leaderships to other nodes, and refuses to become a leader for this long. The timeout lets the node lead again if the operator fails before it restarts the pod. Default: 60s.'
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
                description: 'Availability zones that the storage nodes run in. Each entry is a value of the Kubernetes node label `topology.kubernetes.io/zone`. Each zone gets its own StatefulSet, and the replicas of a shard are spread over as many zones as possible. Without zones, Kubernetes chooses the machines, and puts two pods on the same machine only if no other machine has room. Default: none. Immutable.'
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
            - fieldPath: .auth
              message: 'spec.tables[].passwordSecretRef protects nothing while the user default has no password: set spec.auth, too'
              rule: has(self.auth) || self.tables.all(table, !has(table.passwordSecretRef))
            - fieldPath: .tables
              message: 'spec.tables lacks a table that is Active: put it back; to delete it with its keys, set its state to Dropped first'
              rule: oldSelf.tables.all(old, old.state == 'Dropped' || self.tables.exists(table, table.name == old.name))
            - fieldPath: .tables
              message: 'spec.tables[].replicationFactor must be odd and at most spec.nodes: choose 1, 3 or 5, or raise spec.nodes'
              rule: self.tables.all(t, t.state == 'Dropped' || !has(t.replicationFactor) || (t.replicationFactor % 2 == 1 && t.replicationFactor <= self.nodes))
            - fieldPath: .featureLevel
              message: 'transactions: Table needs feature level 12: raise spec.featureLevel, or remove the setting'
              rule: '!has(self.featureLevel) || self.featureLevel >= 12 || !((has(self.transactions) && self.transactions == ''Table'') || self.tables.exists(t, t.state != ''Dropped'' && has(t.transactions) && t.transactions == ''Table''))'
            - fieldPath: .tiering
              message: 'spec.tiering needs a bucket: add spec.archive, or remove spec.tiering'
              rule: '!has(self.tiering) || has(self.archive)'
            - fieldPath: .tiering
              message: 'tiering.rows of a table needs spec.tiering and spec.archive: add them, or remove tiering.rows'
              rule: has(self.tiering) || !((has(self.tiering) && has(self.tiering.rows) && self.tiering.rows) || self.tables.exists(t, t.state != 'Dropped' && has(t.tiering) && t.tiering.rows))
            - fieldPath: .archive.retention
              message: 'tiering.rows needs a retention, or the bucket grows without end: set spec.archive.retention, or remove tiering.rows'
              rule: '!has(self.archive) || has(self.archive.retention) || !((has(self.tiering) && has(self.tiering.rows) && self.tiering.rows) || self.tables.exists(t, t.state != ''Dropped'' && has(t.tiering) && t.tiering.rows))'
            - fieldPath: .featureLevel
              message: 'tiering.rows needs feature level 11: raise spec.featureLevel, or remove tiering.rows'
              rule: '!has(self.featureLevel) || self.featureLevel >= 11 || !((has(self.tiering) && has(self.tiering.rows) && self.tiering.rows) || self.tables.exists(t, t.state != ''Dropped'' && has(t.tiering) && t.tiering.rows))'
            - message: 'changes needs a bucket: add spec.archive, or remove changes'
              rule: has(self.archive) || !((has(self.changes) && self.changes) || self.tables.exists(t, has(t.changes) && t.changes))
            - fieldPath: .featureLevel
              message: 'changes needs feature level 6: raise spec.featureLevel, or remove changes'
              rule: '!has(self.featureLevel) || self.featureLevel >= 6 || !((has(self.changes) && self.changes) || self.tables.exists(t, has(t.changes) && t.changes))'
            - fieldPath: .role
              message: 'role Standby needs a primary to follow: set mirror'
              rule: '!has(self.role) || self.role != ''Standby'' || has(self.mirror)'
            - fieldPath: .changes
              message: 'mirror needs the table''s change stream: set changes to true'
              rule: '!has(self.mirror) || (has(self.changes) && self.changes)'
            - fieldPath: .mirror
              message: 'the default table cannot be seeded: keep its standby in a table of spec.tables, or remove mirror.seed'
              rule: '!has(self.mirror) || !has(self.mirror.seed)'
            - fieldPath: .archive.localLogBound
              message: 'spec.archive.localLogBound is more than half of spec.storage.size: lower it, or leave it out for a quarter of the volume'
              rule: '!has(self.archive) || !has(self.archive.localLogBound) || !isQuantity(self.archive.localLogBound) || !isQuantity(self.storage.size) || quantity(self.archive.localLogBound).add(quantity(self.archive.localLogBound)).compareTo(quantity(self.storage.size)) <= 0'
          status:
            description: State of a cluster, as the operator last saw it. It is recomputed at every reconciliation.
            nullable: true
            properties:
              access:
                description: State of the TLS certificate and of the Secret with users. Present only if the spec configures either of them.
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
                    description: The resourceVersion that all nodes have loaded, for each Secret named in `spec.tls` or `spec.auth.usersSecretRef`. A Secret is missing from this map while its latest change has not reached all nodes, or if that change was rejected.
                    type: object
                type: object
              addingArchive:
                description: How far an archive is that was added to a running cluster.
                enum:
                - Possible
                - Pending
                - Uploading
                nullable: true
                type: string
              archive:
                description: Id and location of the archive.
                nullable: true
                properties:
                  abandoned:
                    description: The value that `spec.archive.abandon` had when the archive got this id. It may stay in the manifest.
                    nullable: true
                    type: string
                  id:
                    default: ''
                    description: Id of the archive, for `spec.archive.abandon`. It changes with each new archive and each restore.
                    type: string
                  location:
                    description: Where the archive is, once a node has written it. Nodes keep this location until the operator accepts `spec.archive.abandon`.
                    nullable: true
                    properties:
                      objectStore:
                        description: Name of the KVObjectStore.
                        type: string
                      path:
                        description: Path in its bucket.
                        type: string
                    required:
                    - objectStore
                    - path
                    type: object
                  nextLocation:
                    description: Where a new archive begins, while nodes restart for it.
                    nullable: true
                    properties:
                      objectStore:
                        description: Name of the KVObjectStore.
                        type: string
                      path:
                        description: Path in its bucket.
                        type: string
                    required:
                    - objectStore
                    - path
                    type: object
                type: object
              cleanup:
                description: Present while something holds back the deletion of old data from the bucket, or `spec.archive.holds` has entries.
                nullable: true
                properties:
                  heldBy:
                    default: []
                    description: What holds the cleanup back. Each entry is one sentence.
                    items:
                      type: string
                    type: array
                  heldSince:
                    description: Since when `heldBy` has had entries without a break.
                    format: date-time
                    nullable: true
                    type: string
                  holds:
                    description: The state of each entry of `spec.archive.holds`.
                    items:
                      description: The state of one hold.
                      properties:
                        name:
                          description: Name of the hold.
                          type: string
                        state:
                          description: '`Pending` while the node that cleans up does not report, or the bucket is read. `TooLate` if the archive no longer keeps the hold''s time or backup; such a hold still pauses the cleanup.'
                          enum:
                          - Pending
                          - Active
                          - TooLate
                          - Expired
                          type: string
                      required:
                      - name
                      - state
                      type: object
                    type: array
                type: object
              clusterId:
                description: UUID of the cluster. A restored cluster keeps the UUID of the original cluster.
                nullable: true
                type: string
              conditions:
                default: []
                description: The conditions `Ready`, `Available`, `Progressing` and `Degraded`. A cluster with `spec.tls` or `spec.auth.usersSecretRef` also has the condition `ClientAccessReady`. The condition `LimitsFit` appears, with the status False, only while the sizes in `spec.limits` are far too small or too large for the nodes' memory. A cluster with a `mirror` has the condition `Mirroring`. The condition `ReplicasSpread` appears, with the status False, only while one machine holds a quorum of a replicated shard. Likewise, `ScriptRightsStated` appears only while a declared user's right to run scripts depends on the feature level, `DisksFast` only while a node's volume is slow, `WithinQuotas` only while a table has reached its `quota.storage`, and `LoadSpread` only while a table with `split.byLoad` has a shard that is too busy and does not split, as for the reason `HotSlot`.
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
                description: This field is present as long as a restored cluster still needs the archive that it was restored from.
                nullable: true
                properties:
                  absentBytes:
                    default: 0
                    description: Number of bytes that all replicas together still have to download, in a restore with `spec.bootstrap.attachFirst`.
                    format: int64
                    type: integer
                  deferredBytes:
                    default: 0
                    description: Number of bytes that were still to be downloaded when the cluster began to serve.
                    format: int64
                    type: integer
                  reason:
                    default: ''
                    description: Why the cluster still needs the archive that it was restored from.
                    type: string
                type: object
              featureLevel:
                description: Feature level of the cluster. You can roll back only to Strata versions that support the current level.
                nullable: true
                properties:
                  current:
                    description: The cluster's current feature level.
                    format: int32
                    type: integer
                  supported:
                    description: The highest level that the operator and all nodes support. This field is absent while any node does not respond to the operator.
                    format: int32
                    nullable: true
                    type: integer
                required:
                - current
                type: object
              incarnation:
                description: Id of the cluster's current incarnation. An incarnation is the period from the creation or a restore of the cluster until the next restore.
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
                    drained:
                      description: Whether the node's pod has been without a machine since one was cordoned.
                      type: boolean
                    leaders:
                      description: Number of shards that the node leads.
                      format: int32
                      type: integer
                    leaving:
                      description: Whether the node is being removed from the cluster. If so, its replicas are being moved to other nodes.
                      type: boolean
                    pod:
                      description: Name of the node's pod.
                      type: string
                    quarantine:
                      description: Present while the node's store is quarantined, because it may have forgotten a vote or an acknowledged write.
                      nullable: true
                      properties:
                        reason:
                          description: What is damaged, missing or rolled back.
                          type: string
                        token:
                          description: The name of this quarantine in `spec.repair.acceptDataLoss`. It changes when the node restarts.
                          type: string
                      required:
                      - reason
                      - token
                      type: object
                    replicas:
                      description: Number of replicas on the node.
                      format: int32
                      type: integer
                    scrub:
                      description: The node's last complete scrub.
                      nullable: true
                      properties:
                        completed:
                          description: When the pass ended.
                          format: date-time
                          type: string
                        damagedFiles:
                          description: Number of damaged files that it found. The problem `ReplicaDamaged` lasts until they are repaired.
                          format: int64
                          type: integer
                        findings:
                          description: What was wrong with the first three of them.
                          items:
                            type: string
                          type: array
                      required:
                      - completed
                      - damagedFiles
                      type: object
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
                      description: Id of the node's volume. The id changes if the volume is wiped.
                      nullable: true
                      type: string
                    version:
                      description: Software version of the node.
                      nullable: true
                      type: string
                    zone:
                      description: Zone of the node. It is empty if `spec.zones` is not set.
                      type: string
                  required:
                  - leaders
                  - pod
                  - replicas
                  - state
                  - zone
                  type: object
                type: array
              mirror:
                description: Roles and lag of the tables that have a change stream.
                nullable: true
                properties:
                  lagSeconds:
                    description: The largest lag of any standby table, in seconds.
                    format: int64
                    nullable: true
                    type: integer
                  tables:
                    default: []
                    description: The tables that have a change stream.
                    items:
                      description: A table that has a change stream.
                      properties:
                        follows:
                          description: Id of the stream that a standby follows. Right after a demotion, this is its own.
                          nullable: true
                          type: string
                        id:
                          description: Id of the table's change stream. A restore, a load or a seed begins another one.
                          nullable: true
                          type: string
                        lagSeconds:
                          description: How far a standby is behind its primary, in whole seconds.
                          format: int64
                          nullable: true
                          type: integer
                        message:
                          default: ''
                          description: What the reason means, and what to do about it.
                          type: string
                        position:
                          description: A standby has all changes of its primary up to this time. While the lag is steady, this field is updated about every 30 seconds.
                          format: date-time
                          nullable: true
                          type: string
                        reason:
                          default: ''
                          description: State of the table's mirror, as a reason of the condition `Mirroring`. It is empty without a mirror.
                          type: string
                        role:
                          default: Unknown
                          description: The role that its shards have now.
                          enum:
                          - Unknown
                          - Primary
                          - Standby
                          - Promoting
                          - Demoting
                          type: string
                        seed:
                          description: The seed that is to replace a standby which cannot follow.
                          nullable: true
                          properties:
                            confirmation:
                              description: The value of `mirror.seed.discard` that the seed waits for.
                              nullable: true
                              type: string
                            failures:
                              default: 0
                              description: Number of attempts that have failed. Each doubles the pause before the next.
                              format: int32
                              type: integer
                            message:
                              default: ''
                              description: The current step of the seed, and its progress.
                              type: string
                            problem:
                              description: Why the seed is waiting, or why its last attempt failed.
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
                            source:
                              default: ''
                              description: Id of the stream that the table will follow.
                              type: string
                          type: object
                        table:
                          default: ''
                          description: Name of the table.
                          type: string
                      type: object
                    type: array
                type: object
              nodes:
                default: 0
                description: Number of pods that exist. The scale subresource reports this number.
                format: int32
                type: integer
              nodesReady:
                description: Number of storage nodes that respond to the operator, out of `spec.nodes`, such as `3/3`.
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
                type: array
              quorumLost:
                description: Shards that have lost their quorum, and still have a replica. See `spec.repair.lostStores`.
                items:
                  description: A shard that has too few working replicas for a quorum.
                  properties:
                    lastWrite:
                      description: The last write that this replica has applied. Its log and the bucket may hold later ones.
                      format: date-time
                      nullable: true
                      type: string
                    missingStores:
                      default: []
                      description: Ids of the stores of its members that nobody hears.
                      items:
                        type: string
                      type: array
                    shard:
                      default: ''
                      description: Id of the shard.
                      type: string
                    slots:
                      default: ''
                      description: Its hash slots.
                      type: string
                    survivor:
                      default: ''
                      description: The pod of its most advanced replica.
                      type: string
                  type: object
                type: array
              recovered:
                description: Shards that went on from one survivor, the latest first. At most 512 are listed.
                items:
                  description: A shard that went on from one survivor.
                  properties:
                    lastWrite:
                      description: The last write that it kept. Writes between this time and the loss of its quorum are lost.
                      format: date-time
                      nullable: true
                      type: string
                    shard:
                      default: ''
                      description: Id of the shard.
                      type: string
                  type: object
                type: array
              recovery:
                description: The range of times that can be restored from the bucket, even if all volumes are lost.
                nullable: true
                properties:
                  bytesAtRisk:
                    default: 0
                    description: Size of the log that has not been uploaded to the bucket yet, in bytes.
                    format: int64
                    type: integer
                  earliest:
                    description: The earliest time that can be restored.
                    format: date-time
                    nullable: true
                    type: string
                  estimatedRestoreSeconds:
                    description: About how long a restore of the latest state would take on nodes like these, in seconds, once their pods run.
                    format: int64
                    nullable: true
                    type: integer
                  gaps:
                    default: []
                    description: Ranges of the log that are missing from the bucket. Each entry describes one gap.
                    items:
                      type: string
                    type: array
                  latest:
                    description: The latest time that can be restored. Every write that was acknowledged before this time is in the bucket.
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
                    description: Estimated time at which the restore will finish, based on the current speed.
                    format: date-time
                    nullable: true
                    type: string
                  nodesDone:
                    default: ''
                    description: Number of nodes that have finished downloading, and the total number of nodes, such as `1/3`.
                    type: string
                  parent:
                    default: ''
                    description: The `status.incarnation` of the source cluster whose data is being restored.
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
                description: Label selector of the pods. The scale subresource reports this selector.
                nullable: true
                type: string
              shards:
                description: Summary of all shards.
                nullable: true
                properties:
                  leaderSkew:
                    default: 0
                    description: How unevenly shard leaders are spread. This is the largest number of leaders that any node has above or below its even share.
                    format: int32
                    type: integer
                  led:
                    default: 0
                    description: Number of shards that have a leader. A shard counts if its leader or one of its followers reports the leader to the operator.
                    format: int32
                    type: integer
                  total:
                    default: 0
                    description: Number of shards.
                    format: int32
                    type: integer
                  underReplicated:
                    default: 0
                    description: Number of shards that have fewer replicas than `spec.replicationFactor`, or have a replica that lags behind the leader.
                    format: int32
                    type: integer
                  unknown:
                    default: 0
                    description: Number of shards whose state is unknown, because too few of their nodes respond to the operator.
                    format: int32
                    type: integer
                type: object
              splits:
                description: Splits that are not finished, the newest first.
                items:
                  description: A split that is not finished.
                  properties:
                    child:
                      default: ''
                      description: The new shard, which gets the upper half.
                      type: string
                    shard:
                      default: ''
                      description: The shard that is split. It keeps the lower half of its slots.
                      type: string
                    slots:
                      default: ''
                      description: The slots of both halves.
                      type: string
                    step:
                      default: ''
                      description: What is being done.
                      type: string
                    table:
                      default: ''
                      description: Name of the table.
                      type: string
                  type: object
                type: array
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
                      description: Number of voting replicas per shard. If the table's shards differ, this is the lowest number.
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
                description: Statistics about the values that tiering has moved to the bucket.
                nullable: true
                properties:
                  coldAfter:
                    default: ''
                    description: How long a value must currently be unused before it moves to the bucket, such as 168h. This time is shorter than `spec.tiering.coldAfter` while volumes are more than 70% full.
                    type: string
                  coldBytes:
                    description: Size of the values in the bucket, in bytes. Each value is stored once, not once per replica.
                    format: int64
                    type: integer
                  coldKeys:
                    description: Number of keys whose values are in the bucket.
                    format: int64
                    type: integer
                  coldRows:
                    default: 0
                    description: 'Number of rows that `tiering.rows` has moved to the bucket: small keys, elements, stream entries and chunks of strings.'
                    format: int64
                    type: integer
                  countedShards:
                    default: 0
                    description: Number of shards that these figures include. A shard is missing until its current leader has counted it.
                    format: int32
                    type: integer
                  deadBytes:
                    default: 0
                    description: Size of deleted and overwritten values that still take up space in the bucket, in bytes. The cluster rewrites an object in the bucket when most of its values are deleted or overwritten.
                    format: int64
                    type: integer
                  hotBytes:
                    default: 0
                    description: Size of the data on the volumes, in bytes. Only one replica of each shard is counted.
                    format: int64
                    type: integer
                  hotKeys:
                    default: 0
                    description: Number of the other keys. With `tiering.rows`, parts of their collections and streams may be in the bucket.
                    format: int64
                    type: integer
                  parentBytes:
                    default: 0
                    description: Size of the values that a restored cluster still reads from the archive that it was restored from, in bytes. The cluster copies these values into its own archive in the background.
                    format: int64
                    type: integer
                  requests:
                    default:
                      reads: 0
                      rewrites: 0
                      uploads: 0
                      writes: 0
                    description: Requests to the bucket for cold data, by cause. Each node counts from its last start.
                    properties:
                      reads:
                        default: 0
                        description: GETs for commands that only read.
                        format: int64
                        type: integer
                      rewrites:
                        default: 0
                        description: GETs for data that is merged or copied into a new object.
                        format: int64
                        type: integer
                      uploads:
                        default: 0
                        description: 'Requests for new objects: a PUT and a GET for each.'
                        format: int64
                        type: integer
                      writes:
                        default: 0
                        description: GETs that bring data back to the volumes, for commands that write and for reads among them.
                        format: int64
                        type: integer
                    type: object
                  rowTables:
                    description: The tables for which `tiering.rows` is in effect.
                    items:
                      type: string
                    type: array
                required:
                - coldBytes
                - coldKeys
                type: object
              torn:
                description: The restore that began this incarnation may have brought back a transaction from this interval in only some of its shards. Absent if there is no such interval.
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
              unconfirmedSince:
                description: Since when the operator has not seen all shards serve. After ten seconds of that, the condition `Ready` is no longer True.
                format: date-time
                nullable: true
                type: string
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
                    description: The pod that is being restarted, or that will be restarted next.
                    nullable: true
                    type: string
                  done:
                    default: 0
                    description: Number of pods that already run with the current spec.
                    format: int32
                    type: integer
                  total:
                    default: 0
                    description: Number of pods.
                    format: int32
                    type: integer
                type: object
              volumeSize:
                description: Size that the nodes' PersistentVolumeClaims request, such as `20Gi`. If the claims differ, this is the largest size. You cannot set `spec.storage.size` below this size.
                maxLength: 20
                nullable: true
                type: string
              waiting:
                default: []
                description: Everything that the operator is currently waiting for. Each entry is one sentence.
                items:
                  type: string
                type: array
              work:
                default: []
                description: Replicas that are being copied to other nodes. At most ten are listed.
                items:
                  description: A replica that is being copied to another node.
                  properties:
                    expectedEnd:
                      description: Estimated time at which the copy will finish, based on its average speed so far.
                      format: date-time
                      nullable: true
                      type: string
                    from:
                      description: Pod that holds the replica that is being replaced. This field is absent if the shard is gaining an additional replica.
                      nullable: true
                      type: string
                    percent:
                      description: Progress of the copy, in percent. After it reaches 100, the new replica may still need time to catch up with the writes made during the copy.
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
        - message: 'metadata.name becomes the name of a Service: begin it with a letter, and use only lowercase letters, digits and ''-'''
          optionalOldSelf: true
          rule: oldSelf.hasValue() || self.metadata.name.matches('^[a-z][-a-z0-9]*$')
        - fieldPath: .spec.storage.size
          message: 'spec.storage.size is below the size that the volumes have, which cannot shrink: set at least status.volumeSize'
          rule: self.spec.storage.size == oldSelf.spec.storage.size || !has(self.status) || !has(self.status.volumeSize) || !isQuantity(self.spec.storage.size) || !isQuantity(self.status.volumeSize) || quantity(self.spec.storage.size).compareTo(quantity(self.status.volumeSize)) >= 0
        - fieldPath: .spec.storage.className
          message: 'spec.storage.className cannot be changed once a volume is bound, and never removed: name the default class instead of removing it; for another class, create a new cluster and restore into it'
          rule: 'has(self.spec.storage.className) ? (!has(self.status) || !has(self.status.volumeSize) || (has(oldSelf.spec.storage.className) && self.spec.storage.className == oldSelf.spec.storage.className)) : !has(oldSelf.spec.storage.className)'
        - fieldPath: .spec.archive
          message: 'spec.archive cannot be added before status.addingArchive is Possible: upgrade the operator and all nodes, and wait until they respond; if these volumes had an archive before, also set spec.archive.abandon to status.incarnation'
          rule: '!has(self.spec.archive) || has(oldSelf.spec.archive) || !(has(oldSelf.status) && has(oldSelf.status.incarnation)) || (has(oldSelf.status) && has(oldSelf.status.addingArchive) && oldSelf.status.addingArchive != ''Uploading'') || has(self.spec.archive.abandon)'
        - message: 'role Standby needs feature level 6: raise spec.featureLevel first, and wait until status.featureLevel.current shows it'
          rule: '!(has(oldSelf.status) && has(oldSelf.status.featureLevel) && oldSelf.status.featureLevel.current < 6) || !((has(self.spec.role) && self.spec.role == ''Standby'') || self.spec.tables.exists(t, has(t.role) && t.role == ''Standby'')) || ((has(oldSelf.spec.role) && oldSelf.spec.role == ''Standby'') || oldSelf.spec.tables.exists(t, has(t.role) && t.role == ''Standby''))'
        - fieldPath: .spec.archive
          message: 'spec.archive cannot be removed once archiving has begun: create a new cluster and load the data into it'
          rule: has(self.spec.archive) || !has(oldSelf.spec.archive) || (has(oldSelf.status) && has(oldSelf.status.addingArchive) && oldSelf.status.addingArchive != 'Uploading')
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.nodes
        statusReplicasPath: .status.nodes
      status: {}
