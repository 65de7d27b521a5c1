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
    strata.dev/fingerprint: 16eb1855ac47073d
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: strata-operator
    app.kubernetes.io/name: strata
    strata.dev/cluster: orders
  name: orders-nodes-550b0fd0a85957b8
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

    [client_tls]
    certificate = "/etc/strata/access/tls.crt"
    key = "/etc/strata/access/tls.key"
    client_ca = "/etc/strata/access/client-ca.crt"

    [raft]
    leases = true

    [limits]
    connections = 10000
    log_bytes = 536870912
    disk_reserve_bytes = 268435456

    [archive]
    endpoint = "http://s3.example:7070"
    region = "us-east-1"
    bucket = "strata"
    path = "shop/orders"
    access_key_id_file = "/etc/strata/object-store/accessKeyID"
    secret_access_key_file = "/etc/strata/object-store/secretAccessKey"
    flush_interval_millis = 1000
    local_log_bound_bytes = 5368709120
    on_store_down = "KeepThenRefuseWrites"

    [checkpoint]
    interval_seconds = 21600

    [source]
    endpoint = "https://s3.eu-west-1.amazonaws.com"
    region = "eu-west-1"
    bucket = "a\"b"
    access_key_id_file = "/etc/strata/source-store/accessKeyID"
    secret_access_key_file = "/etc/strata/source-store/secretAccessKey"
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
    strata.dev/fingerprint: e0af537575fa8240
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
    - podSelector:
        matchLabels:
          app: shop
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
  - from:
    - podSelector:
        matchLabels:
          strata.dev/mirror-of: orders
    ports:
    - port: 6379
      protocol: TCP
  podSelector:
    matchLabels:
      strata.dev/cluster: orders
  policyTypes:
  - Ingress
---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations:
    strata.dev/fingerprint: 9fe025ef592aa0ac
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: strata-operator
    app.kubernetes.io/name: strata
    strata.dev/cluster: orders
  name: orders-default-mirror
  namespace: shop
  ownerReferences:
  - apiVersion: strata.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: KVCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  replicas: 1
  revisionHistoryLimit: 0
  selector:
    matchLabels:
      strata.dev/mirror: ebada5168620c5fe
      strata.dev/mirror-of: orders
  template:
    metadata:
      annotations: {}
      labels:
        app.kubernetes.io/instance: orders
        app.kubernetes.io/managed-by: strata-operator
        app.kubernetes.io/name: strata-mirror
        strata.dev/mirror: ebada5168620c5fe
        strata.dev/mirror-of: orders
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - --from=rediss://mirror@east.example:6379
        - --from-password-file=/etc/strata/from-password-file/password
        - --from-tls-dir=/etc/strata/from-tls-dir/
        - --to=rediss://strata-mirror.default@orders.shop.svc:6379
        - --to-password-file=/etc/strata/to-password-file/password
        - --to-tls-dir=/etc/strata/to-tls-dir/
        command:
        - /usr/local/bin/strata-follow
        - mirror
        image: registry.example/strata:0.1.0
        imagePullPolicy: IfNotPresent
        name: mirror
        resources:
          requests:
            cpu: 50m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /etc/strata/from-password-file
          name: from-password-file
          readOnly: true
        - mountPath: /etc/strata/from-tls-dir
          name: from-tls-dir
          readOnly: true
        - mountPath: /etc/strata/to-password-file
          name: to-password-file
          readOnly: true
        - mountPath: /etc/strata/to-tls-dir
          name: to-tls-dir
          readOnly: true
      enableServiceLinks: false
      imagePullSecrets: []
      nodeSelector: {}
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: orders-nodes
      terminationGracePeriodSeconds: 1
      tolerations:
      - effect: NoExecute
        key: node.kubernetes.io/not-ready
        operator: Exists
        tolerationSeconds: 10
      - effect: NoExecute
        key: node.kubernetes.io/unreachable
        operator: Exists
        tolerationSeconds: 10
      volumes:
      - name: from-password-file
        projected:
          sources:
          - secret:
              items:
              - key: mirror
                path: password
              name: east
      - name: from-tls-dir
        projected:
          sources:
          - secret:
              name: east-tls
      - name: to-password-file
        projected:
          sources:
          - secret:
              items:
              - key: default
                path: password
              name: orders-mirror-logins
      - name: to-tls-dir
        projected:
          sources:
          - configMap:
              name: orders-tls-ca
          - secret:
              items:
              - key: tls.crt
                path: tls.crt
              - key: tls.key
                path: tls.key
              name: mirror-client
---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations:
    strata.dev/fingerprint: f831fd27544158a5
  labels:
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: strata-operator
    app.kubernetes.io/name: strata
    strata.dev/cluster: orders
  name: orders-carts-mirror
  namespace: shop
  ownerReferences:
  - apiVersion: strata.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: KVCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  replicas: 1
  revisionHistoryLimit: 0
  selector:
    matchLabels:
      strata.dev/mirror: afd4ac3b09a5cc34
      strata.dev/mirror-of: orders
  template:
    metadata:
      annotations: {}
      labels:
        app.kubernetes.io/instance: orders
        app.kubernetes.io/managed-by: strata-operator
        app.kubernetes.io/name: strata-mirror
        strata.dev/mirror: afd4ac3b09a5cc34
        strata.dev/mirror-of: orders
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - --from=redis://carts-mirror@east.example:6379
        - --from-password-file=/etc/strata/from-password-file/password
        - --to=rediss://strata-mirror.carts@orders.shop.svc:6379
        - --to-password-file=/etc/strata/to-password-file/password
        - --to-tls-dir=/etc/strata/to-tls-dir/
        command:
        - /usr/local/bin/strata-follow
        - mirror
        image: registry.example/strata:0.1.0
        imagePullPolicy: IfNotPresent
        name: mirror
        resources:
          requests:
            cpu: 50m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /etc/strata/from-password-file
          name: from-password-file
          readOnly: true
        - mountPath: /etc/strata/to-password-file
          name: to-password-file
          readOnly: true
        - mountPath: /etc/strata/to-tls-dir
          name: to-tls-dir
          readOnly: true
      enableServiceLinks: false
      imagePullSecrets: []
      nodeSelector: {}
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: orders-nodes
      terminationGracePeriodSeconds: 1
      tolerations:
      - effect: NoExecute
        key: node.kubernetes.io/not-ready
        operator: Exists
        tolerationSeconds: 10
      - effect: NoExecute
        key: node.kubernetes.io/unreachable
        operator: Exists
        tolerationSeconds: 10
      volumes:
      - name: from-password-file
        projected:
          sources:
          - secret:
              items:
              - key: password
                path: password
              name: east
      - name: to-password-file
        projected:
          sources:
          - secret:
              items:
              - key: carts
                path: password
              name: orders-mirror-logins
      - name: to-tls-dir
        projected:
          sources:
          - configMap:
              name: orders-tls-ca
          - secret:
              items:
              - key: tls.crt
                path: tls.crt
              - key: tls.key
                path: tls.key
              name: mirror-client
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    strata.dev/fingerprint: 367505033dbaf929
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
  replicas: 3
  selector:
    matchLabels:
      strata.dev/cluster: orders
  serviceName: orders-nodes
  template:
    metadata:
      annotations:
        strata.dev/protection: tls,client-certificate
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
        - mountPath: /etc/strata/access
          name: access
          readOnly: true
        - mountPath: /etc/strata/object-store
          name: object-store
          readOnly: true
        - mountPath: /etc/strata/source-store
          name: source-store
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
          name: orders-nodes-550b0fd0a85957b8
        name: configuration
      - name: certificates
        secret:
          secretName: orders-certificates
      - name: access
        secret:
          secretName: orders-nodes-access
      - name: object-store
        secret:
          items:
          - key: accessKeyID
            path: accessKeyID
          - key: secretAccessKey
            path: secretAccessKey
          optional: true
          secretName: s3-credentials
      - name: source-store
        secret:
          items:
          - key: accessKeyID
            path: accessKeyID
          - key: secretAccessKey
            path: secretAccessKey
          optional: true
          secretName: east-credentials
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
