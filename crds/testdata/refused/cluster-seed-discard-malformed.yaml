# refused: mirror.seed.discard is not a confirmation: copy it from status.mirror.tables, in quotes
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
  tables: [{name: carts, changes: true, mirror: {address: "east.example:6379", user: carts, secretRef: {name: east}, seed: {path: shop/orders, discard: carts}}}]
