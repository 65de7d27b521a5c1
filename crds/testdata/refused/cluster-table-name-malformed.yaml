# refused: spec.tables[].name is not a name of a table: write lowercase letters, digits and '-', and not default, which every cluster has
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
  - {name: default}
