# A standby that is cloned from another store, with mutual TLS on both sides, and a table that it owns.
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata: {name: orders, namespace: shop, uid: 11111111-2222-3333-4444-555555555555}
spec:
  version: 0.1.0
  nodes: 3
  storage: {size: 20Gi}
  archive: {objectStoreRef: {name: s3}}
  bootstrap: {restoreRef: {name: seed}, sourceStoreRef: {name: s3-east}}
  tls: {clientCASecretRef: {name: clients}}
  networkPolicy: {clients: [{podSelector: {matchLabels: {app: shop}}}]}
  changes: true
  role: Standby
  mirror:
    address: east.example:6379
    user: mirror
    secretRef: {name: east, key: mirror}
    tls: {secretRef: {name: east-tls}}
    local: {tlsSecretRef: {name: mirror-client}}
  tables:
    - name: carts
      changes: true
      mirror: {address: "east.example:6379", user: carts-mirror, secretRef: {name: east}, local: {tlsSecretRef: {name: mirror-client}}}
