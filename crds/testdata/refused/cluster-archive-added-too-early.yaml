# refused: spec.archive cannot be added before status.addingArchive is Possible: upgrade the operator and all nodes, and wait until they respond; if these volumes had an archive before, also set spec.archive.abandon to status.incarnation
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
status:
  incarnation: "0000000000000007"
---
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
  archive:
    objectStoreRef:
      name: s3
