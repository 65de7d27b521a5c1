# refused: tiering.rows of a table needs spec.tiering and spec.archive: add them, or remove tiering.rows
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
    - name: ids
      tiering:
        rows: true
