# A copy of the running cluster orders for staging. It serves before its files are copied.
apiVersion: strata.dev/v1alpha1
kind: KVRestore
metadata:
  name: orders-staging
spec:
  mode: NewCluster
  source:
    objectStoreRef:
      name: s3
    # NAMESPACE/NAME of the cluster to copy.
    path: shop/orders
---
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: orders-staging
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
  # If the source has auth or tables, declare them here, too, with Secrets for staging, and without role or mirror.
  archive:
    objectStoreRef:
      name: s3
  bootstrap:
    policy: RestoreOnly
    attachFirst: true
    restoreRef:
      name: orders-staging
