# refused: spec.tables[].mirror needs a user, who selects the table in the other cluster: set mirror.user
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
  tables: [{name: carts, changes: true, mirror: {address: "east.example:6379"}}]
