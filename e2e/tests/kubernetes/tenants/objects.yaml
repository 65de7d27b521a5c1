# The host name of the bucket. `red.svc` itself has no address, so path-style requests fail.
apiVersion: v1
kind: Service
metadata: {name: archive, namespace: red}
spec: {clusterIP: None}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: archive, namespace: red, labels: {kubernetes.io/service-name: archive}}
addressType: IPv4
endpoints: [{addresses: [10.100.0.9]}]
ports: [{name: s3, port: 7071}]
---
apiVersion: strata.dev/v1alpha1
kind: KVObjectStore
metadata: {name: s3, namespace: red}
spec:
  bucket: archive
  endpoint: https://red.svc:7071
  pathStyle: false
  caSecretRef: {name: ca}
  webIdentity: {roleARN: "arn:aws:iam::000000000000:role/writer", serviceAccountName: archive, stsEndpoint: "https://10.100.0.9:7072"}
---
apiVersion: strata.dev/v1alpha1
kind: KVObjectStore
metadata: {name: borrowed-role, namespace: blue}
spec:
  bucket: archive
  endpoint: https://red.svc:7071
  pathStyle: false
  caSecretRef: {name: ca}
  webIdentity: {roleARN: "arn:aws:iam::000000000000:role/writer", serviceAccountName: archive, stsEndpoint: "https://10.100.0.9:7072"}
---
apiVersion: strata.dev/v1alpha1
kind: KVObjectStore
metadata: {name: unlisted-account, namespace: blue}
spec:
  bucket: archive
  endpoint: https://red.svc:7071
  pathStyle: false
  caSecretRef: {name: ca}
  webIdentity: {roleARN: "arn:aws:iam::000000000000:role/writer", serviceAccountName: default, stsEndpoint: "https://10.100.0.9:7072"}
---
apiVersion: strata.dev/v1alpha1
kind: KVObjectStore
metadata: {name: borrowed-grant, namespace: blue}
spec: {bucket: archive, endpoint: "https://10.100.0.9:7071", caSecretRef: {name: ca}, ambientCredentials: true}
---
apiVersion: strata.dev/v1alpha1
kind: KVObjectStore
metadata: {name: ambient, namespace: red}
spec: {bucket: archive, endpoint: "https://10.100.0.9:7071", caSecretRef: {name: ca}, ambientCredentials: true}
---
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata: {name: orders, namespace: red}
spec:
  version: $VERSION
  nodes: 1
  replicationFactor: 1
  shards: 1
  storage: {size: 1Gi}
  archive: {objectStoreRef: {name: s3}}
  service:
    type: NodePort
    perNode: {announcedHost: "{pod}-ext.red.svc"}
  podTemplate:
    # What OpenShift assigns.
    securityContext: {runAsNonRoot: true, runAsUser: 1000680000, runAsGroup: 0, fsGroup: 1000680000, seccompProfile: {type: RuntimeDefault}}
    volumes: [{name: scratch, emptyDir: {}}]
    sidecars:
      - name: cache
        image: $IMAGE
        command: [strata-node, standalone, --data=/scratch/data, --port=7000]
        resources: {requests: {cpu: 10m}, limits: {cpu: 1}}
        volumeMounts: [{name: scratch, mountPath: /scratch}]
        securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
---
apiVersion: strata.dev/v1alpha1
kind: KVBackup
metadata: {name: first, namespace: red}
spec: {clusterRef: {name: orders}}
