# refused: spec.auth is empty and would protect nothing: set passwordSecretRef or usersSecretRef
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: refused
spec:
  version: 0.1.0
  nodes: 3
  storage:
    size: 20Gi
  auth: {}
