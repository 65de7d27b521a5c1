# refused: spec.storage.className cannot be changed once a volume is bound, and never removed: name the default class instead of removing it; for another class, create a new cluster and restore into it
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
    className: fast
  archive:
    objectStoreRef:
      name: s3
status:
  volumeSize: 20Gi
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
    className: slow
  archive:
    objectStoreRef:
      name: s3
