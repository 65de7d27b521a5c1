# refused: spec.region is not a region of Amazon: write one such as eu-central-1, or set spec.webIdentity.stsEndpoint
apiVersion: strata.dev/v1alpha1
kind: KVObjectStore
metadata:
  name: refused
spec:
  bucket: strata
  region: example.com/
  webIdentity: {roleARN: "arn:aws:iam::111122223333:role/strata", serviceAccountName: archive}
