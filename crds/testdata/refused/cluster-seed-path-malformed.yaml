# refused: mirror.seed.path is not a path: write that of the other cluster's archive, such as shop/orders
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
  tables: [{name: carts, changes: true, mirror: {address: "east.example:6379", user: carts, secretRef: {name: east}, seed: {path: "s3://strata/shop"}}}]
