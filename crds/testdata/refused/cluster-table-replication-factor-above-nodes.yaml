# refused: spec.tables[].replicationFactor must be odd and at most spec.nodes: choose 1, 3 or 5, or raise spec.nodes
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: refused
spec:
  version: 0.1.0
  nodes: 3
  storage:
    size: 20Gi
  tables:
  - {name: features, replicationFactor: 5}
