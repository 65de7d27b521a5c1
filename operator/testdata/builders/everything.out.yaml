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
    strata.dev/fingerprint: 1cd092ef470c85a6
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: strata-operator
    app.kubernetes.io/name: strata
    strata.dev/cluster: orders
  name: orders-nodes-6d914d4902eb765f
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
    traces_endpoint = "http://collector.monitoring:4317"

    [tls]
    ca = "/etc/strata/certificates/ca.crt"
    certificate = "/etc/strata/certificates/tls.crt"
    key = "/etc/strata/certificates/tls.key"

    [auth]
    password_file = "/etc/strata/password/password"

    [raft]
    leases = true

    [limits]
    connections = 5000
    block_cache_bytes = 268435456
    write_buffer_bytes = 256901120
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
    strata.dev/fingerprint: 59f556ff384fca0d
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
    whenDeleted: Delete
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      strata.dev/cluster: orders
  serviceName: orders-nodes
  template:
    metadata:
      annotations:
        note: kept
        strata.dev/protection: auth
      labels:
        app.kubernetes.io/instance: orders
        app.kubernetes.io/managed-by: strata-operator
        app.kubernetes.io/name: strata
        strata.dev/cluster: orders
        team: shop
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
        image: registry.example/other:1
        imagePullPolicy: Never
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
          limits:
            memory: 2Gi
          requests:
            cpu: 500m
            memory: 1Gi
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
        - mountPath: /etc/strata/password
          name: password
          readOnly: true
      enableServiceLinks: false
      imagePullSecrets:
      - name: pull
      nodeSelector:
        disk: nvme
      priorityClassName: high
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
      tolerations:
      - key: storage
        operator: Exists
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
          name: orders-nodes-6d914d4902eb765f
        name: configuration
      - name: certificates
        secret:
          secretName: orders-certificates
      - name: password
        secret:
          items:
          - key: password
            path: password
          secretName: orders-password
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
