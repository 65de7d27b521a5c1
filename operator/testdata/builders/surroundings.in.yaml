# Pods and Services take what their surroundings ask for, and keep their zone and our labels.
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata: {name: orders, namespace: shop, uid: 11111111-2222-3333-4444-555555555555}
spec:
  version: 0.1.0
  nodes: 2
  replicationFactor: 1
  zones: [a]
  storage: {size: 20Gi}
  networkPolicy:
    clients: [{ipBlock: {cidr: 10.0.0.0/8}}]
  service:
    type: LoadBalancer
    labels: {team: shop, strata.dev/cluster: other}
    annotations: {example.com/internal: "true", example.com/host: kv.example.com}
    loadBalancerSourceRanges: [10.0.0.0/8]
    perNode:
      announcedHost: "{pod}.kv.example.com"
      annotations: {example.com/host: "{pod}.kv.example.com"}
  podTemplate:
    serviceAccountName: ours
    securityContext: {runAsNonRoot: true}
    containerSecurityContext: {allowPrivilegeEscalation: false}
    affinity:
      nodeAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          nodeSelectorTerms:
            - matchExpressions: [{key: nvme, operator: Exists}]
            - matchExpressions: [{key: ssd, operator: Exists}]
    topologySpreadConstraints: [{topologyKey: rack, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}]
    env: [{name: NO_PROXY, value: .svc}]
    sidecars: [{name: proxy, image: "proxy:1", resources: {limits: {cpu: 1}}}]
    volumes: [{name: scratch, emptyDir: {}}]
    volumeMounts: [{name: scratch, mountPath: /scratch}]
