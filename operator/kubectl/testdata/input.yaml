# A cluster in trouble: orders-c-0 is down, orders-b-0 has just restarted, and a rollout waits.
cluster:
  metadata: {name: orders, namespace: shop, generation: 7}
  spec: {version: 0.1.0, nodes: 3, storage: {size: 20Gi}}
  status:
    observedGeneration: 7
    phase: Running
    nodesReady: 2/3
    featureLevel: {current: 1}
    shards: {total: 3, led: 3, underReplicated: 3}
    mirror:
      lagSeconds: 4
      tables:
        - {table: default, role: Standby, lagSeconds: 4, position: "2026-03-01T11:59:56Z", reason: Following, message: the standby follows its source}
        - {table: carts, role: Primary}
    recovery: {earliest: "2026-02-22T12:00:00Z", latest: &now "2026-03-01T12:00:00Z", bytesAtRisk: 20480, estimatedRestoreSeconds: 75}
    tiering:
      {coldKeys: 9000, hotKeys: 1000, coldRows: 25000, coldBytes: 4194304, hotBytes: 524288, deadBytes: 2048, coldAfter: 168h, countedShards: 2, rowTables: [default, ids], requests: {reads: 70, writes: 6, rewrites: 5, uploads: 4}}
    update: {done: 1, total: 3, current: orders-a-0, blockedBy: [pod orders-c-0 is not running]}
    cleanup: {heldBy: ["KVRestore staging keeps its target until 2026-03-02T09:00:00Z"], heldSince: *now, holds: [{name: west/orders, state: Expired}]}
    members:
      - {pod: orders-a-0, zone: a, state: Up, leaders: 2, replicas: 3, version: 0.1.0, diskUsedPercent: 41}
      - {pod: orders-b-0, zone: b, state: Up, leaders: 1, replicas: 3, version: 0.1.0, diskUsedPercent: 39, scrub: {completed: *now, damagedFiles: 1, findings: [000012.sst has a wrong checksum]}}
      - {pod: orders-c-0, zone: c, state: Down, leaving: true, leaders: 0, replicas: 0, silentSince: *now}
    work: [{shard: 00000000000000a1, from: orders-c-0, to: orders-b-0, why: orders-c-0 leaves, percent: 42, expectedEnd: *now}]
    problems: [{class: NodesSilent, message: "orders-c-0 is not running: Pending", retryable: true, since: *now, attempts: 1}]
    waiting: ["waiting for pods to start: orders-c-0 waits (Pending)"]
    conditions: [{type: Ready, status: "True", reason: NodesSilent, message: "", lastTransitionTime: *now}]

# Shard c3 has a follower that lags. Shard a1 has only a leader of an old term. The leader of b2 does not know the archive's lag yet.
replicas:
  orders-a-0:
    - {shard: 00000000000000c3, slots: {first: 0, last: 5460}, peer: 1, role: leader,
       <<: &replica {table: 0, term: 7, committed: 900, keys: 52000, fileBytes: 73400320, isStopped: false, progress: []},
       progress: [{peer: 2, matched: 899, inSnapshot: false, isActive: true}, {peer: 3, matched: 400, inSnapshot: false, isActive: false, behindMillis: 12500}],
       archive: {archived: 880, recoveryLatestMillis: 1772366400000, lagMillis: 800, bytesAtRisk: 20480, gaps: []},
       load: {ledMillis: 7200000, work: {oneMinute: 20000, tenMinutes: 21000}, loopWork: {oneMinute: 9000, tenMinutes: 9500}, lowerHalfPercent: 51}}
    - {<<: *replica, shard: 00000000000000a1, slots: {first: 5461, last: 10921}, peer: 1, role: leader, term: 6, committed: 850,
       load: {ledMillis: 9000, work: {oneMinute: 99000, tenMinutes: 99000}, loopWork: {oneMinute: 0, tenMinutes: 0}, lowerHalfPercent: 50}}
    - {<<: *replica, shard: 00000000000000b2, slots: {first: 0, last: 16383}, peer: 1, role: follower, committed: 0, isStopped: true}
  orders-b-0:
    - {<<: *replica, shard: 00000000000000c3, slots: {first: 0, last: 5460}, peer: 2, role: follower}
    - {<<: *replica, shard: 00000000000000a1, slots: {first: 5461, last: 10921}, peer: 2, role: candidate}
    - {<<: *replica, shard: 00000000000000b2, slots: {first: 10922, last: 16383}, peer: 2, role: leader,
       progress: [{peer: 1, matched: 0, inSnapshot: false, isActive: false, behindMillis: 300}],
       archive: {archived: 0, recoveryLatestMillis: 0, lagMillis: 0, bytesAtRisk: 0, gaps: []},
       load: {ledMillis: 95000, work: {oneMinute: 60000, tenMinutes: 48000}, loopWork: {oneMinute: 700, tenMinutes: 600}, lowerHalfPercent: 93,
              hottestSlot: {slot: 12182, percent: 85}}}
  orders-c-0: null

metricsBefore:
  orders-a-0: |
    strata_commands 1000
    strata_command_errors 4
    strata_record_cache_hits_total 1000
    strata_record_cache_misses_total 5000
    strata_block_cache_hits_total 70
    strata_block_cache_misses_total 30
  orders-b-0: strata_commands 90000
metrics:
  orders-a-0: |
    # TYPE strata_commands gauge
    strata_commands 25000
    strata_command_errors 5
    strata_client_connections 48
    strata_shards_led 2
    strata_log_fsync_microseconds 1300
    strata_slowest_turn_microseconds 8200
    strata_disk_free_bytes 12884901888
    strata_work_per_second 119000
    strata_cpu_busy_ratio 0.62
    strata_shard_loop_busy_ratio{loop="0"} 0.25
    strata_shard_loop_busy_ratio{loop="1"} 1
    strata_shard_loop_busy_ratio{loop="2"} 0.5
    strata_record_cache_hits_total 10000
    strata_record_cache_misses_total 6000
    strata_block_cache_hits_total 70
    strata_block_cache_misses_total 30
    strata_compaction_debt_bytes 268435456
    strata_archive_failing{class="Timeout"} 1
  orders-b-0: "strata_commands 12\nstrata_client_connections 2"
  orders-c-0: null

hotKeys:
  orders-a-0:
    - {table: 0, shard: 00000000000000c3, slot: 866, key: "cart:{17} items", work: 4200, commands: 300}
    - {table: 0, shard: 00000000000000c3, slot: 12, key: 'id:\x00\xff', work: 640, commands: 128}
  orders-b-0:
    - {table: 0, shard: 00000000000000b2, slot: 12182, key: foo, work: 51000, commands: 10200}
  orders-c-0: null

backup:
  metadata: {name: before-upgrade}
  spec: {clusterRef: {name: orders}}
  status: {phase: Complete, time: *now, shards: 3/3, bytesTotal: 220200960, objectStore: s3, path: shop/orders}

plan: {parent: 00000000000000f7, reachable: *now, shards: 3, checkpointBytes: 220200960, logBytes: 4194304,
       gaps: ["shard 00000000000000a1 lacks the log entries 851 to 870, and all later ones"]}
clusterWithoutQuorum:
  metadata: {name: orders, namespace: shop}
  spec: {version: 0.1.0, nodes: 3, storage: {size: 20Gi}}
  status:
    quorumLost:
      - shard: 4ef5faeebdfed732
        slots: 0-8191
        missingStores: [00000000000000b1, 00000000000000c1]
        survivor: orders-a-0
        lastWrite: "2026-03-01T12:00:00Z"
