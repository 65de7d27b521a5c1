# refused: spec.balance.leaders.dnsDelay is not a duration: write a whole number above zero with ms, s, m or h, such as 60s
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: refused
spec:
  version: 0.1.0
  nodes: 3
  zones:
  - a
  - b
  - c
  storage:
    size: 20Gi
  archive:
    objectStoreRef:
      name: s3
  balance:
    leaders:
      dnsDelay: soon
