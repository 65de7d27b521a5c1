# refused: spec cannot be changed: a load runs once; create another KVLoad
apiVersion: strata.dev/v1alpha1
kind: KVLoad
metadata:
  name: refused
spec:
  clusterRef:
    name: orders
  table: features
  path: loads/a
---
apiVersion: strata.dev/v1alpha1
kind: KVLoad
metadata:
  name: refused
spec:
  clusterRef:
    name: orders
  table: features
  path: loads/b
