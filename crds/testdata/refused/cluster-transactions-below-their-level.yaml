# refused: transactions: Table needs feature level 12: raise spec.featureLevel, or remove the setting
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: refused
spec:
  version: 0.1.0
  nodes: 3
  storage:
    size: 20Gi
  featureLevel: 11
  transactions: Table
