# A standby of the cluster orders in another region. It begins as a clone from that region's bucket.
apiVersion: strata.dev/v1alpha1
kind: KVObjectStore
metadata:
  name: s3-east
spec:
  endpoint: https://s3.east.example
  bucket: strata
  credentialsSecretRef:
    name: s3-east-credentials
---
apiVersion: strata.dev/v1alpha1
kind: KVRestore
metadata:
  name: orders-seed
spec:
  mode: NewCluster
  source:
    objectStoreRef:
      name: s3-east
    # NAMESPACE/NAME of the primary, which has `changes: true` already.
    path: shop/orders
---
apiVersion: strata.dev/v1alpha1
kind: KVCluster
metadata:
  name: orders
spec:
  version: "0.1.0"
  nodes: 3
  # As in the source. It needs feature level 12 there.
  transactions: Table
  storage:
    size: 20Gi
  auth:
    passwordSecretRef:
      name: orders-password
    # It has the user mirror, for the mirror back.
    usersSecretRef:
      name: orders-users
  tls:
    names: [orders.west.example]
  # The bucket of this region.
  archive:
    objectStoreRef:
      name: s3
  bootstrap:
    policy: RestoreOnly
    restoreRef:
      name: orders-seed
    sourceStoreRef:
      name: s3-east
  changes: true
  # If the primary has tables, declare them here, too, each with changes, role and mirror.
  role: Standby
  mirror:
    address: orders.east.example:6379
    user: mirror
    secretRef:
      name: orders-mirror
    tls:
      secretRef:
        name: orders-east-ca
