# The smallest cluster that survives the loss of a node: three nodes, three replicas of everything.
# It has no archive in a bucket. You can add one later, as cluster.yaml has it.
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: orders
spec:
  version: "0.1.0"
  nodes: 3
  # Transactions, scripts and commands may combine any keys, as on a single Redis.
  transactions: Table
  storage:
    size: 20Gi
