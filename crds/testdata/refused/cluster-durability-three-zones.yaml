# refused: durability.zones is out of bounds: choose 1 or 2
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
  durability:
    zones: 3
