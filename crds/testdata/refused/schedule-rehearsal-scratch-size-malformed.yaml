# refused: spec.rehearsal.scratchSize is not a size: write a whole number above zero with a unit, such as 20Gi
apiVersion: strata.dev/v1alpha1
kind: KVScheduledBackup
metadata:
  name: refused
spec:
  clusterRef:
    name: orders
  schedule: "0 3 * * *"
  suspend: true
  rehearsal:
    scratchSize: 20GB
