# refused: changes needs feature level 6: raise spec.featureLevel, or remove changes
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
  featureLevel: 5
