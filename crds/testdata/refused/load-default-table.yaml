# refused: spec.table is the default table, which cannot be replaced: declare a table in spec.tables of the KVCluster, and name that
apiVersion: strata.dev/v1alpha1
kind: KVLoad
metadata:
  name: refused
spec:
  clusterRef:
    name: orders
  table: default
  path: loads/a
