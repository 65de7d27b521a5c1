# refused: the address of a mirror is not HOST:PORT: write it like orders.east.example:6379, without a scheme or a user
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
  mirror: {address: "redis://east.example:6379"}
