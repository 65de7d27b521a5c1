# All values with their defaults. Unknown values are rejected.

# Image of the operator. It contains the storage node, too.
image:
  # Repository, such as REGISTRY/strata.
  repository: strata
  # Default: the chart's appVersion.
  tag: ""
  # Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent

# Secrets for pulling the operator's image, as a list of {name: …}. For storage nodes, set spec.podTemplate.imagePullSecrets in the KVCluster.
imagePullSecrets: []

# Image of storage nodes whose KVCluster has no spec.image. The tag is spec.version.
nodeImage:
  # Default: image.repository.
  repository: ""

# Namespaces whose KVClusters the operator manages. They must exist, and each gets a Role. Default: the namespace of the release.
watchNamespaces: []

# Whether the operator may read PersistentVolumes and Nodes, which takes a ClusterRole. It then knows at once that the machine of a
# local volume was deleted. Otherwise it goes by the scheduler's messages, which takes minutes.
readMachines: false

# Identities for buckets, other than keys in a Secret.
s3:
  # ServiceAccounts that a KVObjectStore may name in spec.webIdentity. The operator may request tokens for them in every managed namespace.
  serviceAccounts: []
  # Buckets that the operator may ask with its own AWS credentials, for spec.ambientCredentials, as a list of {namespace, endpoint, bucket}.
  ambientBuckets: []

# Number of operator pods. One is active, the others are on standby.
replicas: 1

# Resources of an operator pod.
resources:
  requests:
    cpu: 20m
    memory: 64Mi
  limits:
    memory: 256Mi

# Log level: error, warn, info, debug or trace, or a filter such as "info,strata_operator=debug".
logLevel: info

# OpenTelemetry collector that the operator sends traces to, by OTLP over gRPC, such as http://collector:4317. Default: none, no traces are recorded.
tracesEndpoint: ""

# With tracesEndpoint: one of so many reconciliations is traced.
tracesOneIn: 100

# Objects for the Prometheus Operator and for Grafana.
monitoring:
  # Additional labels of these objects, by which your Prometheus selects them, such as {release: kube-prometheus-stack}.
  labels: {}
  podMonitor:
    # Whether the chart creates PodMonitors for the operator and its storage nodes.
    enabled: false
    # Time between scrapes. The alert rules assume at most 30s.
    interval: 15s
  rules:
    # Whether the chart creates a PrometheusRule with the alerts. They need the PodMonitors.
    enabled: false
    # Names of alerts to leave out.
    disabled: []
    # Link of each alert to its runbook; {alert} is replaced by its name. Default: the path in Strata's repository.
    runbookUrl: docs/src/runbooks/{alert}.md
  dashboard:
    # Whether the chart creates a ConfigMap with the Grafana dashboard.
    enabled: false
    # Labels by which Grafana's sidecar finds the ConfigMap.
    labels:
      grafana_dashboard: "1"

# Additional labels of the operator's pods.
podLabels: {}

# Additional annotations of the operator's pods.
podAnnotations: {}

# Node selector of the operator's pods.
nodeSelector: {}

# Tolerations of the operator's pods.
tolerations: []

# Affinity of the operator's pods.
affinity: {}

# Spread constraints of the operator's pods.
topologySpreadConstraints: []

# Additional environment variables of the operator, such as HTTPS_PROXY.
env: []

# Additional containers of the operator's pods.
sidecars: []

# Volumes of the operator's pods.
volumes: []

# Mounts of the operator's container.
volumeMounts: []

# Security context of the operator's pods. It names no user: the image has one, and OpenShift assigns its own.
podSecurityContext:
  runAsNonRoot: true
  seccompProfile:
    type: RuntimeDefault

# Security context of the operator's container.
containerSecurityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# PriorityClass of the operator's pods. Default: none.
priorityClassName: ""

serviceAccount:
  # Whether the chart creates the ServiceAccount, its Role and its RoleBinding.
  create: true
  # Name of the ServiceAccount. Default: the name of the release.
  name: ""
  # Annotations of the ServiceAccount.
  annotations: {}
