# refused: spec.tables[].passwordSecretRef protects nothing while the user default has no password: set spec.auth, too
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
  - {name: features, passwordSecretRef: {name: features}}
