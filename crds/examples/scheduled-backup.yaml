# A backup now and every night at 03:00 UTC, each kept for 30 days.
apiVersion: strata.dev/v1alpha1
kind: KVScheduledBackup
metadata:
  name: orders-nightly
spec:
  clusterRef:
    name: orders
  schedule: "0 3 * * *"
  keepFor: 720h
