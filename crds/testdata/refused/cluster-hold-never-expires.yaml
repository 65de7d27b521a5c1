# refused: a hold must expire after its time, and before the year 3000: correct expires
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
    holds:
      - {name: west, expires: "9999-12-31T00:00:00Z"}
