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
    strata.dev/fingerprint: 11978d01b2814769
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: strata-operator
    app.kubernetes.io/name: strata
    strata.dev/cluster: orders
  name: orders-nodes-f18edc291ff6da06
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
    block_cache_bytes = 134217728
    write_buffer_bytes = 67108864
    log_bytes = 536870912
    disk_reserve_bytes = 268435456

    [archive]
    endpoint = "http://s3.example:7070"
    region = "us-east-1"
    bucket = "strata"
    path = "shop/orders"
    access_key_id_file = "/etc/strata/object-store/accessKeyID"
    secret_access_key_file = "/etc/strata/object-store/secretAccessKey"
    flush_interval_millis = 500
    local_log_bound_bytes = 536870912
    on_store_down = "KeepThenDrop"

    [checkpoint]
    interval_seconds = 5400

    [tiering]
    cold_after_seconds = 172800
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
    strata.dev/fingerprint: d0db66e90e3fc2bc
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
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    strata.dev/fingerprint: 56502928a25d7bcb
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
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 1
  selector:
    matchLabels:
      strata.dev/cluster: orders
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
    spec:
      affinity:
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
          value: default
        - name: STRATA_LIMITS_MEMORY_REQUEST_BYTES
          value: '536870912'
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
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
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
        - mountPath: /etc/strata/object-store
          name: object-store
          readOnly: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: orders-nodes
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            strata.dev/cluster: orders
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            strata.dev/cluster: orders
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: orders-nodes-f18edc291ff6da06
        name: configuration
      - name: certificates
        secret:
          secretName: orders-certificates
      - name: object-store
        secret:
          items:
          - key: accessKeyID
            path: accessKeyID
          - key: secretAccessKey
            path: secretAccessKey
          optional: true
          secretName: s3-credentials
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
