# refused: role Standby needs feature level 6: raise spec.featureLevel first, and wait until status.featureLevel.current shows it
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
status:
  featureLevel: {current: 5}
---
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
  mirror: {address: "east.example:6379"}
  role: Standby
