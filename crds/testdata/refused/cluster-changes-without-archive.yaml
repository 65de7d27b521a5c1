# refused: changes needs a bucket: add spec.archive, or remove changes
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: refused
spec:
  version: 0.1.0
  nodes: 3
  storage:
    size: 20Gi
  tables: [{name: carts, changes: true}]
