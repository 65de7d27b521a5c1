# refused: spec.limits.compactionRate is not a rate of 1M or more: write a whole number above zero with M, Mi, G or Gi, such as 100Mi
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
  limits:
    compactionRate: 80Ki
