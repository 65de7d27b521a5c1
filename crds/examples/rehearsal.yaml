# A backup every night. Once a week, a Job restores one and compares it with the cluster's digests.
apiVersion: strata.dev/v1alpha1
kind: KVScheduledBackup
metadata:
  name: orders-rehearsed
spec:
  clusterRef:
    name: orders
  schedule: "0 3 * * *"
  rehearsal:
    every: 168h
