# Three nodes in three zones, sixteen shards of three replicas, an archive in the bucket of object-store.yaml.
# If everything but the bucket is lost, apply it again to restore the data.
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: orders
spec:
  version: "0.1.0"
  nodes: 3
  # Values of the label topology.kubernetes.io/zone: kubectl get nodes --label-columns topology.kubernetes.io/zone
  # Immutable. Without this field, Kubernetes chooses the machines.
  zones: [a, b, c]
  replicationFactor: 3
  shards: 16
  # Transactions, scripts and commands may combine any keys, as on a single Redis.
  transactions: Table
  # Leaders move away from a busy node.
  balance:
    load: true
  storage:
    size: 20Gi
  # Each node sizes its caches from the memory limit.
  resources:
    requests:
      cpu: 100m
      memory: 2Gi
    limits:
      memory: 2Gi
  # Never two pods on one machine, also without zones. An autoscaler adds machines only for what is required.
  podTemplate:
    affinity:
      podAntiAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels:
                strata.dev/cluster: orders # the name of this KVCluster
  archive:
    objectStoreRef:
      name: s3
  bootstrap:
    policy: RestoreIfExists
