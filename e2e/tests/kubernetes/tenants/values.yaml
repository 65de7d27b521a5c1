watchNamespaces: [red, blue]
s3:
  serviceAccounts: [archive]
  ambientBuckets:
    - {namespace: red, endpoint: "https://10.100.0.9:7071", bucket: archive}
    - {namespace: blue, endpoint: "https://10.100.0.9:7071", bucket: other}
# The operator's own identity may do everything.
env:
  - {name: AWS_ACCESS_KEY_ID, value: root}
  - {name: AWS_SECRET_ACCESS_KEY, value: of-no-value}
