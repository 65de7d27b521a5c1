apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  annotations:
    strata.dev/fingerprint: a71aa1c25e20f4b2
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: strata-operator
    app.kubernetes.io/name: strata
    strata.dev/cluster: orders
  name: orders
  namespace: shop
  ownerReferences:
  - apiVersion: strata.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: KVCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      strata.dev/cluster: orders
---
apiVersion: v1
kind: ServiceAccount
metadata:
  annotations:
    strata.dev/fingerprint: 7cb6ba680807d507
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: strata-operator
    app.kubernetes.io/name: strata
    strata.dev/cluster: orders
  name: orders-nodes
  namespace: shop
  ownerReferences:
  - apiVersion: strata.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: KVCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
automountServiceAccountToken: false
---
apiVersion: v1
kind: ConfigMap
metadata:
  annotations:
    strata.dev/fingerprint: 56f3e1bca5a95795
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: strata-operator
    app.kubernetes.io/name: strata
    strata.dev/cluster: orders
  name: orders-nodes-df9d0c5026d75b53
  namespace: shop
  ownerReferences:
  - apiVersion: strata.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: KVCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
data:
  node.toml: |
    # Written by the operator from the KVCluster.
    data_dir = "/var/lib/strata/node"

    [tls]
    ca = "/etc/strata/certificates/ca.crt"
    certificate = "/etc/strata/certificates/tls.crt"
    key = "/etc/strata/certificates/tls.key"

    [raft]
    leases = true

    [limits]
    connections = 10000
    log_bytes = 536870912
    disk_reserve_bytes = 268435456
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    strata.dev/fingerprint: 7de8a9d0ee51b34b
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: strata-operator
    app.kubernetes.io/name: strata
    strata.dev/cluster: orders
  name: orders-nodes
  namespace: shop
  ownerReferences:
  - apiVersion: strata.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: KVCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  clusterIP: None
  ports:
  - name: plain
    port: 6379
    protocol: TCP
    targetPort: plain
  - name: cluster
    port: 6380
    protocol: TCP
    targetPort: cluster
  - name: peer
    port: 6390
    protocol: TCP
    targetPort: peer
  - name: api
    port: 6391
    protocol: TCP
    targetPort: api
  - name: status
    port: 9121
    protocol: TCP
    targetPort: status
  publishNotReadyAddresses: true
  selector:
    strata.dev/cluster: orders
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    example.com/host: kv.example.com
    example.com/internal: 'true'
    strata.dev/fingerprint: 7fbeadf6bc0c9efd
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: strata-operator
    app.kubernetes.io/name: strata
    strata.dev/cluster: orders
    team: shop
  name: orders
  namespace: shop
  ownerReferences:
  - apiVersion: strata.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: KVCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  loadBalancerSourceRanges:
  - 10.0.0.0/8
  ports:
  - name: plain
    port: 6379
    protocol: TCP
    targetPort: plain
  - name: cluster
    port: 6380
    protocol: TCP
    targetPort: cluster
  selector:
    strata.dev/cluster: orders
  type: LoadBalancer
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    example.com/host: orders-a-0.kv.example.com
    example.com/internal: 'true'
    strata.dev/fingerprint: 7345685250abc561
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: strata-operator
    app.kubernetes.io/name: strata
    strata.dev/cluster: orders
    team: shop
  name: orders-a-0-ext
  namespace: shop
  ownerReferences:
  - apiVersion: strata.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: KVCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  loadBalancerSourceRanges:
  - 10.0.0.0/8
  ports:
  - name: cluster
    port: 6380
    protocol: TCP
    targetPort: cluster
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: orders-a-0
  type: LoadBalancer
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    example.com/host: orders-a-1.kv.example.com
    example.com/internal: 'true'
    strata.dev/fingerprint: f5b88a0d5ccab686
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: strata-operator
    app.kubernetes.io/name: strata
    strata.dev/cluster: orders
    team: shop
  name: orders-a-1-ext
  namespace: shop
  ownerReferences:
  - apiVersion: strata.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: KVCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  loadBalancerSourceRanges:
  - 10.0.0.0/8
  ports:
  - name: cluster
    port: 6380
    protocol: TCP
    targetPort: cluster
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: orders-a-1
  type: LoadBalancer
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  annotations:
    strata.dev/fingerprint: 6700c2969119ac99
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: strata-operator
    app.kubernetes.io/name: strata
    strata.dev/cluster: orders
  name: orders
  namespace: shop
  ownerReferences:
  - apiVersion: strata.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: KVCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  ingress:
  - from:
    - ipBlock:
        cidr: 10.0.0.0/8
    ports:
    - port: 6379
      protocol: TCP
    - port: 6380
      protocol: TCP
  - ports:
    - port: 9121
      protocol: TCP
  - from:
    - podSelector:
        matchLabels:
          strata.dev/cluster: orders
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: strata-operator
    ports:
    - port: 6390
      protocol: TCP
    - port: 6391
      protocol: TCP
  podSelector:
    matchLabels:
      strata.dev/cluster: orders
  policyTypes:
  - Ingress
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    strata.dev/fingerprint: 21c6196707d417d8
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: strata-operator
    app.kubernetes.io/name: strata
    strata.dev/cluster: orders
    strata.dev/zone: a
  name: orders-a
  namespace: shop
  ownerReferences:
  - apiVersion: strata.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: KVCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 2
  selector:
    matchLabels:
      strata.dev/cluster: orders
      strata.dev/zone: a
  serviceName: orders-nodes
  template:
    metadata:
      annotations:
        strata.dev/protection: ''
      labels:
        app.kubernetes.io/instance: orders
        app.kubernetes.io/managed-by: strata-operator
        app.kubernetes.io/name: strata
        strata.dev/cluster: orders
        strata.dev/zone: a
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: nvme
                operator: Exists
              - key: topology.kubernetes.io/zone
                operator: In
                values:
                - a
            - matchExpressions:
              - key: ssd
                operator: Exists
              - key: topology.kubernetes.io/zone
                operator: In
                values:
                - a
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  strata.dev/cluster: orders
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - args:
        - --config
        - /etc/strata/configuration/node.toml
        command:
        - /usr/local/bin/strata-node
        env:
        - name: STRATA_ZONE
          value: a
        - name: STRATA_LIMITS_MEMORY_REQUEST_BYTES
          value: '536870912'
        - name: NO_PROXY
          value: .svc
        image: registry.example/strata:0.1.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: status
          periodSeconds: 5
          timeoutSeconds: 2
        name: strata-node
        ports:
        - containerPort: 6379
          name: plain
          protocol: TCP
        - containerPort: 6380
          name: cluster
          protocol: TCP
        - containerPort: 6390
          name: peer
          protocol: TCP
        - containerPort: 6391
          name: api
          protocol: TCP
        - containerPort: 9121
          name: status
          protocol: TCP
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: status
          periodSeconds: 2
          timeoutSeconds: 2
        resources:
          requests:
            cpu: 100m
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
        startupProbe:
          failureThreshold: 300
          httpGet:
            path: /healthz
            port: status
          periodSeconds: 1
          timeoutSeconds: 2
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /var/lib/strata
          name: data
        - mountPath: /etc/strata/configuration
          name: configuration
          readOnly: true
        - mountPath: /etc/strata/certificates
          name: certificates
          readOnly: true
        - mountPath: /scratch
          name: scratch
      enableServiceLinks: false
      initContainers:
      - image: proxy:1
        name: proxy
        resources:
          limits:
            cpu: '1'
        restartPolicy: Always
      securityContext:
        runAsNonRoot: true
      serviceAccountName: ours
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            strata.dev/cluster: orders
        maxSkew: 1
        topologyKey: rack
        whenUnsatisfiable: DoNotSchedule
      volumes:
      - configMap:
          name: orders-nodes-df9d0c5026d75b53
        name: configuration
      - name: certificates
        secret:
          secretName: orders-certificates
      - emptyDir: {}
        name: scratch
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      labels:
        strata.dev/cluster: orders
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 20Gi
