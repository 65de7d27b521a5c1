# Replaces the table `features` by what `strata-load build --path loads/features/2026-03-02` wrote.
apiVersion: strata.dev/v1alpha1
kind: KVLoad
metadata:
  name: features-2026-03-02
spec:
  clusterRef:
    name: orders
  table: features
  path: loads/features/2026-03-02
