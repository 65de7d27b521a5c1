# refused: should be less than or equal to 65535
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: refused
spec:
  version: 0.1.0
  nodes: 3
  storage:
    size: 20Gi
  podTemplate:
    sidecars:
      - {name: proxy, image: proxy, readinessProbe: {tcpSocket: {port: 80808080808}}}
