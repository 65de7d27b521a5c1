# refused: spec.scrub.interval is not a time of 1m or more: write a whole number above zero with m or h, such as 168h
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: refused
spec:
  version: 0.1.0
  scrub:
    interval: 7d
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
