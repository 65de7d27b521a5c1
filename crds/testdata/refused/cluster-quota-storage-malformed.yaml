# refused: quota.storage is not a size: write a whole number above zero with a unit of M or more, such as 200Gi
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: refused
spec:
  version: 0.1.0
  nodes: 3
  zones:
  - a
  - b
  - c
  storage:
    size: 20Gi
  quota:
    storage: "200"
