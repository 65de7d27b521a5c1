# refused: spec.rehearsal.maxAge is not a time of 1m or more: write a whole number above zero with m or h, such as 168h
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
    maxAge: 30d
