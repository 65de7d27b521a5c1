# refused: spec.tiering.coldAfter is not a time of 1m or more: write a whole number above zero with m or h, such as 168h
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: refused
spec:
  version: 0.1.0
  nodes: 3
  storage:
    size: 20Gi
  tiering:
    coldAfter: 30s
  archive:
    objectStoreRef:
      name: s3
