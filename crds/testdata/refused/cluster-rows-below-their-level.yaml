# refused: tiering.rows needs feature level 11: raise spec.featureLevel, or remove tiering.rows
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: refused
spec:
  version: 0.1.0
  nodes: 3
  storage:
    size: 20Gi
  featureLevel: 10
  archive:
    objectStoreRef:
      name: s3
    retention: 24h
  tiering:
    rows: true
