# refused: metadata.name becomes a label of the backups: choose one of at most 63 characters
apiVersion: strata.dev/v1alpha1
kind: KVScheduledBackup
metadata:
  name: nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn
spec:
  clusterRef:
    name: orders
  schedule: "0 3 * * *"
  suspend: true
