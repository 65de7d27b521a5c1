# refused: spec.encryption.bucketKey is for SSE-KMS: set spec.encryption.type to SSE-KMS, or remove bucketKey
apiVersion: strata.dev/v1alpha1
kind: KVObjectStore
metadata:
  name: refused
spec:
  bucket: strata
  ambientCredentials: true
  encryption: {type: SSE-S3, bucketKey: true}
