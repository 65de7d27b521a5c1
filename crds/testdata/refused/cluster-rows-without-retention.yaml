# refused: tiering.rows needs a retention, or the bucket grows without end: set spec.archive.retention, or remove tiering.rows
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: refused
spec:
  version: 0.1.0
  nodes: 3
  storage:
    size: 20Gi
  archive:
    objectStoreRef:
      name: s3
  tiering:
    rows: true
