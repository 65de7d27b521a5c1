# refused: quota.commandsPerSecondPerNode is below 1: raise it, or remove it to have no limit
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
  quota:
    commandsPerSecondPerNode: 0
