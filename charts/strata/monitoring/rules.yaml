# Alert rules for Prometheus. The chart replaces the two job names and the runbook links; the file also works as it is.
groups:
  - name: strata
    interval: 15s
    rules:
      # A pod without an address is no target: then the operator says that it is down. A cluster that was never ready is being created.
      - alert: StrataClusterDown
        expr: |
          (max by (namespace, cluster) (up{job="strata-nodes"}) or max by (namespace, cluster) (strata_cluster_member_up{job="strata-operator"})) == 0
          or max by (namespace, cluster) (strata_ready{job="strata-nodes"}) == 0 and max by (namespace, cluster) (max_over_time(strata_ready{job="strata-nodes"}[1d])) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No storage node of {{ $labels.namespace }}/{{ $labels.cluster }} serves clients."
          runbook_url: docs/src/runbooks/StrataClusterDown.md

      # Only the operator knows of a shard whose replicas are all down.
      - alert: StrataShardsUnavailable
        expr: |
          count by (namespace, cluster) (max by (namespace, cluster, shard) (strata_shard_has_leader{job="strata-nodes"}) == 0)
          or max by (namespace, cluster) (label_replace(strata_problem{job="strata-operator", kind="KVCluster", class=~"QuorumLost|ShardsUnavailable|ShardsLost"}, "cluster", "$1", "name", "(.+)"))
          and max by (namespace, cluster) (up{job="strata-nodes"}) == 1
          or max by (namespace, cluster) (strata_cluster_shards{job="strata-operator"} > strata_cluster_shards_led{job="strata-operator"})
          and min by (namespace, cluster) (strata_cluster_member_up{job="strata-operator"}) == 0 and max by (namespace, cluster) (up{job="strata-nodes"}) == 1
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: "Shards of {{ $labels.namespace }}/{{ $labels.cluster }} have no leader."
          runbook_url: docs/src/runbooks/StrataShardsUnavailable.md

      - alert: StrataWritesRejected
        expr: |
          max by (namespace, cluster, pod) (strata_disk_free_bytes{job="strata-nodes"} < strata_disk_reserve_bytes{job="strata-nodes"} or strata_archive_refuses_writes{job="strata-nodes"} == 1)
          or max by (namespace, cluster, pod) (strata_archive_failing{job="strata-nodes", class=~"VolumesBehind|ForeignOwner"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} rejects writes because its volume is full or was rolled back, another cluster has its archive, or too much log is not archived."
          runbook_url: docs/src/runbooks/StrataWritesRejected.md

      # For the causes that the three alerts above do not name. It waits longer than they do.
      - alert: StrataClusterNotReady
        expr: |
          max by (namespace, cluster) (strata_cluster_running{job="strata-operator"}) == 0 and max by (namespace, cluster) (max_over_time(strata_cluster_running{job="strata-operator"}[1d])) == 1
          unless on (namespace, cluster) ALERTS{alertname=~"StrataClusterDown|StrataShardsUnavailable|StrataWritesRejected", alertstate="firing"}
        for: 90s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }} is no longer Ready."
          runbook_url: docs/src/runbooks/StrataClusterNotReady.md

      - alert: StrataStoreQuarantined
        expr: |
          max by (namespace, cluster, pod) (strata_store_quarantined{job="strata-nodes"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The store of {{ $labels.namespace }}/{{ $labels.pod }} is damaged or was rolled back, and has not been replaced; status.members has the reason."
          runbook_url: docs/src/runbooks/StrataStoreQuarantined.md

      - alert: StrataReplicasDamaged
        expr: |
          max by (namespace, cluster, pod) (strata_replicas_damaged{job="strata-nodes"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Damaged replicas on {{ $labels.namespace }}/{{ $labels.pod }} have not been repaired."
          runbook_url: docs/src/runbooks/StrataReplicasDamaged.md

      # Damage that is found at a start is counted before the first scrape, so it is no increase.
      - alert: StrataDamageFound
        expr: |
          max by (namespace, cluster, pod) (
            increase(strata_damage_found_total{job="strata-nodes"}[1h]) > 0
            or strata_damage_found_total{job="strata-nodes"} > 0 and on (namespace, cluster, pod) strata_uptime_seconds{job="strata-nodes"} < 3600
            or strata_scrub_damaged_files{job="strata-nodes"} > 0 and time() - strata_scrub_last_completed_timestamp_seconds{job="strata-nodes"} < 3600
          )
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} found damaged files on its volume."
          runbook_url: docs/src/runbooks/StrataDamageFound.md

      - alert: StrataScrubOverdue
        expr: |
          max by (namespace, cluster, pod) (strata_scrub_age_seconds{job="strata-nodes"} > 2 * (strata_scrub_interval_seconds{job="strata-nodes"} > 0))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} has not completed a scrub for twice its interval."
          runbook_url: docs/src/runbooks/StrataScrubOverdue.md

      - alert: StrataRehearsalOverdue
        expr: |
          max by (namespace, name) (strata_rehearsal_age_seconds{job="strata-operator"} > strata_rehearsal_max_age_seconds{job="strata-operator"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "No rehearsal of {{ $labels.namespace }}/{{ $labels.name }} has passed for too long."
          runbook_url: docs/src/runbooks/StrataRehearsalOverdue.md

      - alert: StrataMemoryShort
        expr: |
          max by (namespace, cluster, pod) (rate(strata_memory_account_waits_total{job="strata-nodes"}[3m])) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Commands on {{ $labels.namespace }}/{{ $labels.pod }} keep waiting for memory."
          runbook_url: docs/src/runbooks/StrataMemoryShort.md

      - alert: StrataQuorumOnOneMachine
        expr: |
          max by (namespace, name) (strata_condition{job="strata-operator", type="ReplicasSpread", status="False"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "One machine holds most replicas of some shards of {{ $labels.namespace }}/{{ $labels.name }}."
          runbook_url: docs/src/runbooks/StrataQuorumOnOneMachine.md

      - alert: StrataNodeDown
        expr: |
          (max by (namespace, cluster, pod) (up{job="strata-nodes"}) or max by (namespace, cluster, pod) (strata_cluster_member_up{job="strata-operator"})) == 0
          and on (namespace, cluster) up{job="strata-nodes"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Storage node {{ $labels.namespace }}/{{ $labels.pod }} does not respond."
          runbook_url: docs/src/runbooks/StrataNodeDown.md

      # A pod that is replaced has another uid, and an emptied volume another store: neither resets a series.
      - alert: StrataNodeRestarted
        expr: |
          max by (namespace, cluster, pod) (resets(strata_uptime_seconds{job="strata-nodes"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Storage node {{ $labels.namespace }}/{{ $labels.pod }} crashed or was killed, and restarted."
          runbook_url: docs/src/runbooks/StrataNodeRestarted.md

      # The present store is new within ten minutes, and the pod had another within an hour.
      - alert: StrataVolumeReplaced
        expr: |
          count by (namespace, cluster, pod) (count by (namespace, cluster, pod, store) (last_over_time(strata_node_info{job="strata-nodes"}[1h]))) > 1
          and on (namespace, cluster, pod) (strata_node_info{job="strata-nodes"} unless on (namespace, cluster, pod, store) last_over_time(strata_node_info{job="strata-nodes"}[1h] offset 10m))
        labels: {severity: warning}
        annotations:
          summary: "Storage node {{ $labels.namespace }}/{{ $labels.pod }} came back without its data."
          runbook_url: docs/src/runbooks/StrataVolumeReplaced.md

      # Only peers that Prometheus still reaches: others are down.
      - alert: StrataNodesPartitioned
        expr: |
          count by (namespace, cluster) (strata_peer_silence_seconds{job="strata-nodes"} > 10 and on (namespace, cluster, store) strata_node_info{job="strata-nodes"})
        for: 45s
        labels: {severity: warning}
        annotations:
          summary: "Storage nodes of {{ $labels.namespace }}/{{ $labels.cluster }} run but cannot reach each other."
          runbook_url: docs/src/runbooks/StrataNodesPartitioned.md

      - alert: StrataPodNotReady
        expr: |
          max by (namespace, cluster, pod) (strata_cluster_pod_ready{job="strata-operator"}) == 0 and on (namespace, cluster, pod) strata_ready{job="strata-nodes"} == 1
        for: 45s
        labels: {severity: warning}
        annotations:
          summary: "Storage node {{ $labels.namespace }}/{{ $labels.pod }} works, but Kubernetes counts its pod as not ready; check its sidecars and its kubelet."
          runbook_url: docs/src/runbooks/StrataPodNotReady.md

      - alert: StrataUnderReplicated
        expr: |
          max by (namespace, cluster) (strata_cluster_shards_under_replicated{job="strata-operator"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Shards of {{ $labels.namespace }}/{{ $labels.cluster }} have fewer up-to-date replicas than declared."
          runbook_url: docs/src/runbooks/StrataUnderReplicated.md

      - alert: StrataArchiveLagging
        expr: |
          max by (namespace, cluster) (strata_archive_lag_milliseconds{job="strata-nodes"} > 120000 or strata_archive_failing{job="strata-nodes"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Writes to {{ $labels.namespace }}/{{ $labels.cluster }} do not reach the bucket."
          runbook_url: docs/src/runbooks/StrataArchiveLagging.md

      - alert: StrataCleanupHeldBack
        expr: |
          max by (namespace, cluster) (strata_cleanup_held_seconds{job="strata-operator"}) > 2 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Old data of {{ $labels.namespace }}/{{ $labels.cluster }} is not deleted from the bucket."
          runbook_url: docs/src/runbooks/StrataCleanupHeldBack.md

      - alert: StrataCheckpointsOverdue
        expr: |
          max by (namespace, cluster) (
            strata_checkpoint_age_seconds{job="strata-nodes"} > 2 * (strata_checkpoint_interval_seconds{job="strata-nodes"} > 0)
            or strata_checkpoints_failing{job="strata-nodes"} > 0
          )
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Checkpoints of {{ $labels.namespace }}/{{ $labels.cluster }} fail or are overdue."
          runbook_url: docs/src/runbooks/StrataCheckpointsOverdue.md

      - alert: StrataDiskFilling
        expr: |
          min by (namespace, cluster, pod) ((strata_disk_free_bytes{job="strata-nodes"} - strata_disk_reserve_bytes{job="strata-nodes"}) / strata_disk_size_bytes{job="strata-nodes"}) < 0.15
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Less than 15% of the volume of {{ $labels.namespace }}/{{ $labels.pod }} is left for data."
          runbook_url: docs/src/runbooks/StrataDiskFilling.md

      # By shard, so that KEYS, FLUSHALL and WAITARCHIVED, which may take long, do not count.
      - alert: StrataCommandsSlow
        expr: |
          histogram_quantile(0.99, sum by (namespace, cluster, le) (rate(strata_shard_command_duration_seconds_bucket{job="strata-nodes"}[5m]))) > 0.25
          and sum by (namespace, cluster) (rate(strata_shard_command_duration_seconds_count{job="strata-nodes"}[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 1% of the commands to {{ $labels.namespace }}/{{ $labels.cluster }} take over 250 ms."
          runbook_url: docs/src/runbooks/StrataCommandsSlow.md

      - alert: StrataClientAccessNotReady
        expr: |
          max by (kind, namespace, name, reason) (strata_condition{job="strata-operator", type="ClientAccessReady", status="False"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The certificate or the users of {{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} need attention ({{ $labels.reason }})."
          runbook_url: docs/src/runbooks/StrataClientAccessNotReady.md

      - alert: StrataTwoPrimaries
        expr: |
          max by (namespace, name) (strata_condition{job="strata-operator", type="Mirroring", reason="TwoPrimaries"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.name }} and another cluster both take writes for one table."
          runbook_url: docs/src/runbooks/StrataTwoPrimaries.md

      # Without the reason, which may change while the mirror stands still.
      - alert: StrataMirrorStopped
        expr: |
          max by (namespace, name) (strata_condition{job="strata-operator", type="Mirroring", status="False", reason!="TwoPrimaries"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A mirror of {{ $labels.namespace }}/{{ $labels.name }} does not work, or a switchover is not finished."
          runbook_url: docs/src/runbooks/StrataMirrorStopped.md

      - alert: StrataStandbyLagging
        expr: |
          max by (namespace, cluster, table) (strata_mirror_lag_seconds{job="strata-operator"}) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The standby table {{ $labels.table }} of {{ $labels.namespace }}/{{ $labels.cluster }} is more than a minute behind its primary."
          runbook_url: docs/src/runbooks/StrataStandbyLagging.md

      # Whatever has no alert of its own.
      - alert: StrataResourceProblem
        expr: |
          max by (kind, namespace, name, class) (strata_problem{job="strata-operator", kind!="KVCluster", class!="Superseded"})
          or max by (kind, namespace, name, class) (strata_problem{job="strata-operator", kind="KVCluster", class!~"QuorumLost|ShardsUnavailable|ShardsLost|StoreQuarantined|ReplicaDamaged|UnderReplicated|DiskFull|InvalidCertificate|CertificateExpiring|InvalidUsers"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} has the problem {{ $labels.class }}."
          runbook_url: docs/src/runbooks/StrataResourceProblem.md

      - alert: StrataOperatorDown
        expr: |
          absent(strata_operator_leader{job="strata-operator"})
          or max by (job) (strata_operator_leader{job="strata-operator"}) == 0 and max by (job) (strata_operator_ready{job="strata-operator"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No Strata operator is active."
          runbook_url: docs/src/runbooks/StrataOperatorDown.md

      - alert: StrataOperatorNotReady
        expr: |
          max by (namespace, pod) (strata_operator_ready{job="strata-operator"} == 0 or strata_operator_namespace_ready{job="strata-operator"} == 0)
        for: 45s
        labels: {severity: warning}
        annotations:
          summary: "Operator {{ $labels.pod }} cannot read its resources in {{ $labels.namespace }} from the Kubernetes API server."
          runbook_url: docs/src/runbooks/StrataOperatorNotReady.md

      - alert: StrataOperatorRestarted
        expr: |
          max by (namespace, pod) (changes(strata_operator_start_time_seconds{job="strata-operator"}[10m]) > 0 and strata_operator_ready{job="strata-operator"} == 1)
        labels: {severity: warning}
        annotations:
          summary: "Operator {{ $labels.namespace }}/{{ $labels.pod }} crashed or was killed, and restarted."
          runbook_url: docs/src/runbooks/StrataOperatorRestarted.md

      - alert: StrataReconcileFailing
        expr: |
          sum by (namespace, pod, kind) (rate(strata_operator_passes_total{job="strata-operator", outcome="failed"}[2m])) > 1 / 90
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Operator {{ $labels.namespace }}/{{ $labels.pod }} keeps failing to reconcile a {{ $labels.kind }}."
          runbook_url: docs/src/runbooks/StrataReconcileFailing.md
