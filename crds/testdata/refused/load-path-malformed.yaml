# refused: spec.path is not a path: write names of letters, digits, '.', '_' and '-', with '/' between them, such as loads/features/monday
apiVersion: strata.dev/v1alpha1
kind: KVLoad
metadata:
  name: refused
spec:
  clusterRef:
    name: orders
  table: features
  path: s3://loads/a
