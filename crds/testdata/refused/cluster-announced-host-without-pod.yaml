# refused: spec.service.perNode.announcedHost is not a host name with {pod} in it: write one such as {pod}.kv.example.com
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: refused
spec:
  version: 0.1.0
  nodes: 3
  storage: {size: 1Gi}
  service:
    perNode: {announcedHost: kv.example.com}
