# An archive: the bucket and the files with its credentials are in the configuration, the Secret itself is mounted.
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: orders
  namespace: shop
  uid: 11111111-2222-3333-4444-555555555555
spec:
  version: 0.1.0
  nodes: 1
  replicationFactor: 1
  # What the API server wrote into resources while these fields had fixed defaults. Such clusters keep their pods.
  limits: {blockCache: 128Mi, writeBuffer: 64Mi, log: 512Mi}
  storage:
    size: 20Gi
  archive:
    objectStoreRef:
      name: s3
    flushInterval: 500ms
    localLogBound: 64Mi
    onStoreDown: KeepThenDrop
  checkpoint:
    interval: 90m
  tiering:
    coldAfter: 48h
  networkPolicy:
    enabled: false
