# refused: spec needs exactly one kind of credentials: set credentialsSecretRef, webIdentity or ambientCredentials
apiVersion: strata.dev/v1alpha1
kind: KVObjectStore
metadata:
  name: refused
spec:
  bucket: strata
  credentialsSecretRef: {name: s3-credentials}
  ambientCredentials: true
