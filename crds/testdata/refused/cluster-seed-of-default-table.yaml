# refused: the default table cannot be seeded: keep its standby in a table of spec.tables, or remove mirror.seed
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: refused
spec:
  version: 0.1.0
  nodes: 3
  storage:
    size: 20Gi
  archive: {objectStoreRef: {name: s3}}
  changes: true
  mirror: {address: "east.example:6379", seed: {path: shop/orders}}
