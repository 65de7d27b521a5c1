# Restores an earlier state of the cluster orders into a second cluster, while the first one keeps running.
apiVersion: strata.dev/v1alpha1
kind: KVRestore
metadata:
  name: orders-before-flushall
spec:
  mode: NewCluster
  source:
    objectStoreRef:
      name: s3
    # NAMESPACE/NAME of the cluster to restore.
    path: shop/orders
  target:
    type: Time
    # Everything written before this time is restored.
    time: "2026-03-01T12:00:00Z"
  onTargetBeyondEnd: Fail
---
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: orders-recovered
spec:
  version: "0.1.0"
  nodes: 3
  # Values of the label topology.kubernetes.io/zone: kubectl get nodes --label-columns topology.kubernetes.io/zone
  # Immutable. Without this field, Kubernetes chooses the machines.
  zones: [a, b, c]
  # As in the source. It needs feature level 12 there.
  transactions: Table
  storage:
    size: 20Gi
  archive:
    objectStoreRef:
      name: s3
  bootstrap:
    policy: RestoreOnly
    restoreRef:
      name: orders-before-flushall
