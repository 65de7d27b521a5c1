# Unit tests of the alert rules, for `promtool test rules`. Series have one sample a minute.
# Each check names all alerts that fire at that time, so a fault that fires a second one fails.
rule_files: [../../../charts/strata/monitoring/rules.yaml]
evaluation_interval: 15s
tests:
  - name: all nodes are down, and none is named by itself
    interval: 1m
    input_series:
      - &operator {series: 'strata_operator_leader{job="strata-operator"}', values: 1x40}
      - {series: 'up{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 1 0x3 1}
      - {series: 'up{job="strata-nodes",namespace="n",cluster="c",pod="c-1"}', values: 1 0x3 1}
      - {series: 'strata_problem{job="strata-operator",namespace="n",kind="KVCluster",name="c",class="QuorumLost"}', values: _ 1x3 stale}
    promql_expr_test:
      - {eval_time: 1m, expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="StrataClusterDown"}', value: 1}]}
      - {eval_time: 5m, expr: *firing, exp_samples: []}

  - name: no pod has an address
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_cluster_member_up{job="strata-operator",namespace="n",cluster="c",pod="c-0"}', values: 0x3}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="StrataClusterDown"}', value: 1}]}

  - name: a node is down, which is no partition and no kubelet fault
    interval: 1m
    input_series:
      - *operator
      - {series: 'up{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 1 0x3 1}
      - {series: 'up{job="strata-nodes",namespace="n",cluster="c",pod="c-1"}', values: 1x6}
      - {series: 'strata_node_info{job="strata-nodes",namespace="n",cluster="c",pod="c-0",store="a"}', values: 1 stale}
      - {series: 'strata_ready{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 1 stale}
      - {series: 'strata_peer_silence_seconds{job="strata-nodes",namespace="n",cluster="c",pod="c-1",store="a"}', values: 0+60x4}
      - {series: 'strata_cluster_pod_ready{job="strata-operator",namespace="n",cluster="c",pod="c-0"}', values: 1 0x3 1}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: []}
      - {eval_time: 3m, expr: *firing, exp_samples: [{labels: '{alertname="StrataNodeDown"}', value: 1}]}
      - {eval_time: 5m, expr: *firing, exp_samples: []}

  - name: a pod is pending
    interval: 1m
    input_series:
      - *operator
      - {series: 'up{job="strata-nodes",namespace="n",cluster="c",pod="c-1"}', values: 1x3}
      - {series: 'strata_cluster_member_up{job="strata-operator",namespace="n",cluster="c",pod="c-0"}', values: 0x3}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="StrataNodeDown"}', value: 1}]}

  - name: a shard is unavailable only when no replica knows a leader
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_shard_has_leader{job="strata-nodes",namespace="n",cluster="c",pod="c-0",shard="1"}', values: 0x6}
      - {series: 'strata_shard_has_leader{job="strata-nodes",namespace="n",cluster="c",pod="c-1",shard="1"}', values: 1x2 0x1 1}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: []}
      - {eval_time: 4m, expr: *firing, exp_samples: [{labels: '{alertname="StrataShardsUnavailable"}', value: 1}]}
      - {eval_time: 5m, expr: *firing, exp_samples: []}

  - name: only the operator knows of a lost shard
    interval: 1m
    input_series:
      - *operator
      - {series: 'up{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 1x3}
      - {series: 'strata_problem{job="strata-operator",namespace="n",kind="KVCluster",name="c",class="QuorumLost"}', values: 1x3}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="StrataShardsUnavailable"}', value: 1}]}

  - name: a volume is full
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_disk_free_bytes{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 9 4x2}
      - {series: 'strata_disk_reserve_bytes{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 5x3}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: []}
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="StrataWritesRejected"}', value: 1}]}

  - name: the unarchived log is at its bound
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_archive_refuses_writes{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 0 1x2}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: []}
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="StrataWritesRejected"}', value: 1}]}

  - name: a container restarts
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_uptime_seconds{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 100 160 5+60x12}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: []}
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="StrataNodeRestarted"}', value: 1}]}
      - {eval_time: 13m, expr: *firing, exp_samples: []}

  - name: a rolling restart replaces a pod
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_uptime_seconds{job="strata-nodes",namespace="n",cluster="c",pod="c-0",uid="1"}', values: 100 160 stale}
      - {series: 'strata_uptime_seconds{job="strata-nodes",namespace="n",cluster="c",pod="c-0",uid="2"}', values: _ _ 5 65}
      - {series: 'strata_node_info{job="strata-nodes",namespace="n",cluster="c",pod="c-0",store="a",uid="1"}', values: 1 1 stale}
      - {series: 'strata_node_info{job="strata-nodes",namespace="n",cluster="c",pod="c-0",store="a",uid="2"}', values: _ _ 1 1}
    promql_expr_test:
      - {eval_time: 3m, expr: *firing, exp_samples: []}

  - name: a volume is emptied, and its pod is away for 20 minutes
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_node_info{job="strata-nodes",namespace="n",cluster="c",pod="c-0",store="a"}', values: 1 stale}
      - {series: 'strata_node_info{job="strata-nodes",namespace="n",cluster="c",pod="c-0",store="b"}', values: _x20 1x15}
    promql_expr_test:
      - {eval_time: 19m, expr: *firing, exp_samples: []}
      - {eval_time: 20m, expr: *firing, exp_samples: [{labels: '{alertname="StrataVolumeReplaced"}', value: 1}]}
      - {eval_time: 31m, expr: *firing, exp_samples: []}

  - name: two running nodes do not hear each other
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_node_info{job="strata-nodes",namespace="n",cluster="c",pod="c-0",store="a"}', values: 1x5}
      - {series: 'strata_peer_silence_seconds{job="strata-nodes",namespace="n",cluster="c",pod="c-1",store="a"}', values: 0 60 120 0}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: []}
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="StrataNodesPartitioned"}', value: 1}]}
      - {eval_time: 3m, expr: *firing, exp_samples: []}

  - name: a kubelet is away; a node that catches up is not meant
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_ready{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 0x2 1x3}
      - {series: 'strata_cluster_pod_ready{job="strata-operator",namespace="n",cluster="c",pod="c-0"}', values: 0x4 1}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: []}
      - {eval_time: 4m, expr: *firing, exp_samples: [{labels: '{alertname="StrataPodNotReady"}', value: 1}]}
      - {eval_time: 5m, expr: *firing, exp_samples: []}

  - name: replicas stay missing
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_cluster_shards_under_replicated{job="strata-operator",namespace="n",cluster="c"}', values: 0 3x20}
      - {series: 'strata_problem{job="strata-operator",namespace="n",kind="KVCluster",name="c",class="UnderReplicated"}', values: 1x20}
    promql_expr_test:
      - {eval_time: 15m, expr: *firing, exp_samples: []}
      - {eval_time: 16m, expr: *firing, exp_samples: [{labels: '{alertname="StrataUnderReplicated"}', value: 1}]}

  - name: the archive falls behind
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_archive_lag_milliseconds{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 0+60000x10}
    promql_expr_test:
      - {eval_time: 7m, expr: *firing, exp_samples: []}
      - {eval_time: 8m, expr: *firing, exp_samples: [{labels: '{alertname="StrataArchiveLagging"}', value: 1}]}

  - name: uploads fail
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_archive_failing{job="strata-nodes",namespace="n",cluster="c",pod="c-0",class="Dns"}', values: 1x6}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - {eval_time: 5m, expr: *firing, exp_samples: [{labels: '{alertname="StrataArchiveLagging"}', value: 1}]}

  - name: checkpoints are overdue
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_checkpoint_age_seconds{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 7200+60x20}
      - {series: 'strata_checkpoint_interval_seconds{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 3600x20}
    promql_expr_test:
      - {eval_time: 15m, expr: *firing, exp_samples: []}
      - {eval_time: 16m, expr: *firing, exp_samples: [{labels: '{alertname="StrataCheckpointsOverdue"}', value: 1}]}

  - name: checkpoints are made only for backups, and one fails
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_checkpoint_age_seconds{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 7200+60x20}
      - {series: 'strata_checkpoint_interval_seconds{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 0x20}
      - {series: 'strata_checkpoints_failing{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 0 1x20}
    promql_expr_test:
      - {eval_time: 15m, expr: *firing, exp_samples: []}
      - {eval_time: 16m, expr: *firing, exp_samples: [{labels: '{alertname="StrataCheckpointsOverdue"}', value: 1}]}

  - name: two clusters take writes for one table
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_condition{job="strata-operator",kind="KVCluster",namespace="n",name="c",type="Mirroring",status="False",reason="TwoPrimaries"}', values: 1x7}
    promql_expr_test:
      - {eval_time: 0m, expr: *firing, exp_samples: []}
      - {eval_time: 6m, expr: *firing, exp_samples: [{labels: '{alertname="StrataTwoPrimaries"}', value: 1}]}

  - name: a mirror stops, for changing reasons
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_condition{job="strata-operator",kind="KVCluster",namespace="n",name="c",type="Mirroring",status="True",reason="Following"}', values: 1 stale}
      - {series: 'strata_condition{job="strata-operator",kind="KVCluster",namespace="n",name="c",type="Mirroring",status="False",reason="SourceUnavailable"}', values: _ 1 1 stale}
      - {series: 'strata_condition{job="strata-operator",kind="KVCluster",namespace="n",name="c",type="Mirroring",status="False",reason="MirrorSilent"}', values: _ _ _ 1x5}
    promql_expr_test:
      - {eval_time: 5m, expr: *firing, exp_samples: []}
      - {eval_time: 6m, expr: *firing, exp_samples: [{labels: '{alertname="StrataMirrorStopped"}', value: 1}]}

  - name: a standby falls behind
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_mirror_lag_seconds{job="strata-operator",namespace="n",cluster="c",table="default"}', values: 0+60x8}
    promql_expr_test:
      - {eval_time: 6m, expr: *firing, exp_samples: []}
      - {eval_time: 7m, expr: *firing, exp_samples: [{labels: '{alertname="StrataStandbyLagging"}', value: 1}]}

  - name: a volume fills
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_disk_free_bytes{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 21x5 19x6}
      - {series: 'strata_disk_reserve_bytes{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 5x12}
      - {series: 'strata_disk_size_bytes{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 100x12}
    promql_expr_test:
      - {eval_time: 10m, expr: *firing, exp_samples: []}
      - {eval_time: 11m, expr: *firing, exp_samples: [{labels: '{alertname="StrataDiskFilling"}', value: 1}]}

  - name: 2% of commands are slow
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_shard_command_duration_seconds_bucket{job="strata-nodes",namespace="n",cluster="c",pod="c-0",le="0.25"}', values: 0+980x15}
      - {series: 'strata_shard_command_duration_seconds_bucket{job="strata-nodes",namespace="n",cluster="c",pod="c-0",le="1"}', values: 0+1000x15}
      - {series: 'strata_shard_command_duration_seconds_bucket{job="strata-nodes",namespace="n",cluster="c",pod="c-0",le="+Inf"}', values: 0+1000x15}
      - {series: 'strata_shard_command_duration_seconds_count{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 0+1000x15}
    promql_expr_test:
      - {eval_time: 9m, expr: *firing, exp_samples: []}
      - {eval_time: 12m, expr: *firing, exp_samples: [{labels: '{alertname="StrataCommandsSlow"}', value: 1}]}

  - name: a few slow commands on an idle cluster
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_shard_command_duration_seconds_bucket{job="strata-nodes",namespace="n",cluster="c",pod="c-0",le="1"}', values: 0+5x15}
      - {series: 'strata_shard_command_duration_seconds_bucket{job="strata-nodes",namespace="n",cluster="c",pod="c-0",le="+Inf"}', values: 0+5x15}
      - {series: 'strata_shard_command_duration_seconds_count{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 0+5x15}
    promql_expr_test:
      - {eval_time: 15m, expr: *firing, exp_samples: []}

  - name: a certificate is rejected
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_condition{job="strata-operator",namespace="n",kind="KVCluster",name="c",type="ClientAccessReady",status="True"}', values: 1x2 stale}
      - {series: 'strata_condition{job="strata-operator",namespace="n",kind="KVCluster",name="c",type="ClientAccessReady",status="False"}', values: _x3 1x2}
    promql_expr_test:
      - {eval_time: 3m, expr: *firing, exp_samples: []}
      - {eval_time: 4m, expr: *firing, exp_samples: [{labels: '{alertname="StrataClientAccessNotReady"}', value: 1}]}

  - name: a backup has failed, and is deleted
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_problem{job="strata-operator",namespace="n",kind="KVBackup",name="b",class="AccessDenied"}', values: 1x16 stale}
    promql_expr_test:
      - {eval_time: 14m, expr: *firing, exp_samples: []}
      - {eval_time: 15m, expr: *firing, exp_samples: [{labels: '{alertname="StrataResourceProblem"}', value: 1}]}
      - {eval_time: 17m, expr: *firing, exp_samples: []}

  - name: a clock stays wrong
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_problem{job="strata-operator",namespace="n",kind="KVCluster",name="c",class="ClockSkew"}', values: 1x16}
    promql_expr_test:
      - {eval_time: 15m, expr: *firing, exp_samples: [{labels: '{alertname="StrataResourceProblem"}', value: 1}]}

  - name: the operator is gone
    interval: 1m
    input_series:
      - {series: 'strata_operator_leader{job="strata-operator",namespace="n",pod="o"}', values: 1 stale}
    promql_expr_test:
      - {eval_time: 5m, expr: *firing, exp_samples: []}
      - {eval_time: 6m, expr: *firing, exp_samples: [{labels: '{alertname="StrataOperatorDown"}', value: 1}]}

  - name: only a standby is left
    interval: 1m
    input_series:
      - {series: 'strata_operator_leader{job="strata-operator",namespace="n",pod="o"}', values: 0x6}
      - {series: 'strata_operator_ready{job="strata-operator",namespace="n",pod="o"}', values: 1x6}
    promql_expr_test:
      - {eval_time: 6m, expr: *firing, exp_samples: [{labels: '{alertname="StrataOperatorDown"}', value: 1}]}

  - name: the API server is away, and returns
    interval: 1m
    input_series:
      - {series: 'strata_operator_leader{job="strata-operator",namespace="n",pod="o"}', values: 1 0x6 1x9}
      - {series: 'strata_operator_ready{job="strata-operator",namespace="n",pod="o"}', values: 1 0x6 1x9}
      - {series: 'strata_operator_start_time_seconds{job="strata-operator",namespace="n",pod="o"}', values: 0 50x15}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: []}
      - {eval_time: 7m, expr: *firing, exp_samples: [{labels: '{alertname="StrataOperatorNotReady"}', value: 1}]}
      - {eval_time: 8m, expr: *firing, exp_samples: [{labels: '{alertname="StrataOperatorRestarted"}', value: 1}]}
      - {eval_time: 12m, expr: *firing, exp_samples: []}

  - name: one object fails at every retry
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_operator_passes_total{job="strata-operator",namespace="n",kind="KVCluster",outcome="failed"}', values: 0+2x15}
    promql_expr_test:
      - {eval_time: 9m, expr: *firing, exp_samples: []}
      - {eval_time: 13m, expr: *firing, exp_samples: [{labels: '{alertname="StrataReconcileFailing"}', value: 1}]}

  - name: nodes run and do not serve, which is normal only at their creation
    interval: 1m
    input_series:
      - *operator
      - {series: 'up{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 1x7}
      - {series: 'strata_ready{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 0x3 1 0x2}
    promql_expr_test:
      - {eval_time: 3m, expr: *firing, exp_samples: []}
      - {eval_time: 6m, expr: *firing, exp_samples: [{labels: '{alertname="StrataClusterDown"}', value: 1}]}

  - name: volumes were rolled back
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_archive_failing{job="strata-nodes",namespace="n",cluster="c",pod="c-0",class="VolumesBehind"}', values: _ 1x2}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: []}
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="StrataWritesRejected"}', value: 1}]}

  - name: a shard has no replica that reports
    interval: 1m
    input_series:
      - *operator
      - {series: 'up{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 1x4}
      - {series: 'strata_cluster_member_up{job="strata-operator",namespace="n",cluster="c",pod="c-0"}', values: 0x4}
      - {series: 'strata_cluster_shards{job="strata-operator",namespace="n",cluster="c"}', values: 3x4}
      - {series: 'strata_cluster_shards_led{job="strata-operator",namespace="n",cluster="c"}', values: 3x2 2 2}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: []}
      - {eval_time: 4m, expr: *firing, exp_samples: [{labels: '{alertname="StrataShardsUnavailable"}', value: 1}]}

  - name: one of several namespaces is not managed
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_operator_namespace_ready{job="strata-operator",namespace="n",pod="o"}', values: 0x2}
    promql_expr_test:
      - {eval_time: 0m, expr: *firing, exp_samples: []}
      - {eval_time: 1m, expr: *firing, exp_samples: [{labels: '{alertname="StrataOperatorNotReady"}', value: 1}]}

  - name: a cluster is not Ready, which is no fault while it is created
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_cluster_running{job="strata-operator",namespace="n",cluster="c"}', values: 0x4 1 0x3 1}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - {eval_time: 8m, expr: *firing, exp_samples: [{labels: '{alertname="StrataClusterNotReady"}', value: 1}]}
      - {eval_time: 10m, expr: *firing, exp_samples: []}

  - name: lost shards fire only their own alert
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_cluster_running{job="strata-operator",namespace="n",cluster="c"}', values: 1 0x20}
      - {series: 'up{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 1x20}
      - {series: 'strata_problem{job="strata-operator",namespace="n",kind="KVCluster",name="c",class="ShardsLost"}', values: _ 1x20}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="StrataShardsUnavailable"}', value: 1}]}
      - {eval_time: 18m, expr: *firing, exp_samples: [{labels: '{alertname="StrataShardsUnavailable"}', value: 1}]}

  - name: another cluster has the archive
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_archive_failing{job="strata-nodes",namespace="n",cluster="c",pod="c-0",class="ForeignOwner"}', values: 1x3}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="StrataWritesRejected"}', value: 1}]}

  - name: a store stays quarantined
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_store_quarantined{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 0 1x2 0}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: []}
      - {eval_time: 3m, expr: *firing, exp_samples: [{labels: '{alertname="StrataStoreQuarantined"}', value: 1}]}
      - {eval_time: 4m, expr: *firing, exp_samples: []}

  - name: damage is not repaired
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_replicas_damaged{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 2x16 0}
    promql_expr_test:
      - {eval_time: 14m, expr: *firing, exp_samples: []}
      - {eval_time: 16m, expr: *firing, exp_samples: [{labels: '{alertname="StrataReplicasDamaged"}', value: 1}]}
      - {eval_time: 17m, expr: *firing, exp_samples: []}

  - name: a node finds more damage
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_damage_found_total{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 1x2 2x2}
      - {series: 'strata_uptime_seconds{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 9000+60x5}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: []}
      - {eval_time: 4m, expr: *firing, exp_samples: [{labels: '{alertname="StrataDamageFound"}', value: 1}]}

  - name: a node found damage at its start
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_damage_found_total{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 1x5}
      - {series: 'strata_uptime_seconds{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 3400+60x5}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="StrataDamageFound"}', value: 1}]}
      - {eval_time: 4m, expr: *firing, exp_samples: []}

  - name: a scrub found damage
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_scrub_damaged_files{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 1x5}
      - {series: 'strata_scrub_last_completed_timestamp_seconds{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: -3400x5}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="StrataDamageFound"}', value: 1}]}
      - {eval_time: 4m, expr: *firing, exp_samples: []}

  - name: a scrub is overdue, until scrubbing is turned off
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_scrub_age_seconds{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 0+60x30}
      - {series: 'strata_scrub_interval_seconds{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 120x22 0x5}
    promql_expr_test:
      - {eval_time: 18m, expr: *firing, exp_samples: []}
      - {eval_time: 21m, expr: *firing, exp_samples: [{labels: '{alertname="StrataScrubOverdue"}', value: 1}]}
      - {eval_time: 24m, expr: *firing, exp_samples: []}

  - name: the cleanup is held back for over two days, and then goes on
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_cleanup_held_seconds{job="strata-operator",namespace="n",cluster="c"}', values: 172200+60x20 stale}
    promql_expr_test:
      - {eval_time: 14m, expr: *firing, exp_samples: []}
      - {eval_time: 18m, expr: *firing, exp_samples: [{labels: '{alertname="StrataCleanupHeldBack"}', value: 1}]}
      - {eval_time: 23m, expr: *firing, exp_samples: []}

  - name: a rehearsal is overdue, until one passes
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_rehearsal_age_seconds{job="strata-operator",namespace="n",name="s"}', values: 0+60x22 0+60x3}
      - {series: 'strata_rehearsal_max_age_seconds{job="strata-operator",namespace="n",name="s"}', values: 240x30}
    promql_expr_test:
      - {eval_time: 18m, expr: *firing, exp_samples: []}
      - {eval_time: 21m, expr: *firing, exp_samples: [{labels: '{alertname="StrataRehearsalOverdue"}', value: 1}]}
      - {eval_time: 24m, expr: *firing, exp_samples: []}

  - name: commands wait for memory for longer than a burst
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_memory_account_waits_total{job="strata-nodes",namespace="n",cluster="c",pod="c-0"}', values: 0+600x19 11400x8}
    promql_expr_test:
      - {eval_time: 14m, expr: *firing, exp_samples: []}
      - {eval_time: 18m, expr: *firing, exp_samples: [{labels: '{alertname="StrataMemoryShort"}', value: 1}]}
      - {eval_time: 24m, expr: *firing, exp_samples: []}

  - name: one machine holds a quorum
    interval: 1m
    input_series:
      - *operator
      - {series: 'strata_condition{job="strata-operator",namespace="n",kind="KVCluster",name="c",type="ReplicasSpread",status="False"}', values: 1x20}
    promql_expr_test:
      - {eval_time: 14m, expr: *firing, exp_samples: []}
      - {eval_time: 16m, expr: *firing, exp_samples: [{labels: '{alertname="StrataQuorumOnOneMachine"}', value: 1}]}
