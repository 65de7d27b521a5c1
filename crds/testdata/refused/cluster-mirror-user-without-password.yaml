# refused: mirror.user needs a password: set mirror.secretRef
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
  mirror: {address: "east.example:6379", user: mirror}
