# refused: spec.clusterRef cannot be changed: a schedule is for one cluster; create another KVScheduledBackup
apiVersion: strata.dev/v1alpha1
kind: KVScheduledBackup
metadata:
  name: refused
spec:
  clusterRef:
    name: orders
  schedule: "0 3 * * *"
  suspend: true
---
apiVersion: strata.dev/v1alpha1
kind: KVScheduledBackup
metadata:
  name: refused
spec:
  clusterRef:
    name: other
  schedule: "0 3 * * *"
  suspend: true
