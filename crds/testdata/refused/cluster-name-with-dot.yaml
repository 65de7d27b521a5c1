# refused: metadata.name becomes the name of a Service: begin it with a letter, and use only lowercase letters, digits and '-'
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: orders.eu
spec:
  version: 0.1.0
  nodes: 3
  storage:
    size: 20Gi
