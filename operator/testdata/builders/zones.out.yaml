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
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  annotations:
    strata.dev/fingerprint: 330f61c18f34dfd3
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
  - ports:
    - port: 6379
      protocol: TCP
    - port: 6380
      protocol: TCP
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
    strata.dev/fingerprint: 64e39a04bea818d0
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
            strata.dev/zone: a
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: orders-nodes-df9d0c5026d75b53
        name: configuration
      - name: certificates
        secret:
          secretName: orders-certificates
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
      storageClassName: local-nvme
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    strata.dev/fingerprint: 8dcde6db66492c8a
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: strata-operator
    app.kubernetes.io/name: strata
    strata.dev/cluster: orders
    strata.dev/zone: b
  name: orders-b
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
      strata.dev/zone: b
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
        strata.dev/zone: b
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: topology.kubernetes.io/zone
                operator: In
                values:
                - b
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
          value: b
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
            strata.dev/zone: b
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: orders-nodes-df9d0c5026d75b53
        name: configuration
      - name: certificates
        secret:
          secretName: orders-certificates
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
      storageClassName: local-nvme
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    strata.dev/fingerprint: 967df09e6c41ed2f
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: strata-operator
    app.kubernetes.io/name: strata
    strata.dev/cluster: orders
    strata.dev/zone: c
  name: orders-c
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
      strata.dev/zone: c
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
        strata.dev/zone: c
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: topology.kubernetes.io/zone
                operator: In
                values:
                - c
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
          value: c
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
            strata.dev/zone: c
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: orders-nodes-df9d0c5026d75b53
        name: configuration
      - name: certificates
        secret:
          secretName: orders-certificates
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
      storageClassName: local-nvme
