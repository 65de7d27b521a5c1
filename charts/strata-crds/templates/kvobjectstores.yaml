# Generated from crds/src; `UPDATE=1 cargo test -p strata-crds` writes it anew.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: kvobjectstores.strata.dev
spec:
  group: strata.dev
  names:
    categories:
    - strata
    kind: KVObjectStore
    plural: kvobjectstores
    shortNames:
    - kvos
    singular: kvobjectstore
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .spec.bucket
      name: Bucket
      type: string
    - jsonPath: .status.probedAt
      name: Probed
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: An S3 bucket and how to reach it.
        properties:
          spec:
            description: |-
              An S3 bucket and how to reach it, for the archives of clusters. KVClusters and KVRestores refer to it.

              To rotate the credentials, change the Secret. Nodes read it from mounted files, which Kubernetes updates within about a minute, and need no restart. New credentials are not tested first: keep the old ones valid until all nodes have the new ones. When this object changes, the operator tests it, and then restarts the nodes one by one.
            properties:
              ambientCredentials:
                default: false
                description: 'Whether the nodes and the operator each use the credentials of their own pod or machine: EKS Pod Identity, or the instance''s role. The operator''s chart must list the bucket in `s3.ambientBuckets`. Default: false.'
                type: boolean
              bucket:
                description: Name of the bucket, which must exist. Immutable.
                maxLength: 63
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: 'spec.bucket cannot be changed: clusters would lose sight of their archive; create another KVObjectStore'
                  rule: self == oldSelf
              caSecretRef:
                description: 'Secret whose entry `ca.crt` has the PEM certificates that `endpoint` and `webIdentity.stsEndpoint` are checked against. Default: the public certificate authorities.'
                nullable: true
                properties:
                  name:
                    description: Name of the object.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              credentialsSecretRef:
                description: Secret with the entries `accessKeyID` and `secretAccessKey`. Set either this, `webIdentity` or `ambientCredentials`.
                nullable: true
                properties:
                  name:
                    description: Name of the object.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              encryption:
                description: 'Server-side encryption of new objects. Existing objects stay as they are. Default: that of the bucket.'
                nullable: true
                properties:
                  kmsKeyID:
                    description: 'Id or ARN of the key for SSE-KMS. Default: the store''s default key.'
                    maxLength: 2048
                    nullable: true
                    pattern: ^[!-~]+$
                    type: string
                  type:
                    description: 'Who keeps the keys: the store, or a key management service.'
                    enum:
                    - SSE-S3
                    - SSE-KMS
                    type: string
                required:
                - type
                type: object
                x-kubernetes-validations:
                - message: 'spec.encryption.kmsKeyID is for SSE-KMS: set spec.encryption.type to SSE-KMS, or remove the key'
                  rule: '!has(self.kmsKeyID) || self.type == ''SSE-KMS'''
              endpoint:
                description: 'URL of the S3 server, such as `https://s3.example.com`. Default: Amazon''s for the region.'
                maxLength: 512
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: 'spec.endpoint is not an endpoint: write http:// or https:// and a host without a path, such as https://s3.example.com'
                  rule: self.matches('^https?://[^/]+/?$')
              pathStyle:
                default: true
                description: 'Whether URLs have the bucket in the path. If false, it is part of the host name (virtual-host addressing). Default: true.'
                type: boolean
              region:
                default: us-east-1
                description: 'Region that requests are signed for. Stores without regions accept the default. Default: us-east-1.'
                maxLength: 63
                minLength: 1
                type: string
              sessionToken:
                default: false
                description: 'Whether the access key of `credentialsSecretRef` is temporary. If so, the Secret needs a third entry, `sessionToken`. Default: false.'
                type: boolean
              webIdentity:
                description: A role that is assumed with the token of a ServiceAccount, as with IAM roles for service accounts (IRSA).
                nullable: true
                properties:
                  roleARN:
                    description: The role, such as `arn:aws:iam::111122223333:role/strata`.
                    maxLength: 2048
                    pattern: ^arn:[!-~]+$
                    type: string
                  serviceAccountName:
                    description: ServiceAccount of this namespace. The nodes run as it, and the operator requests tokens for it. The operator's chart must list the name in `s3.serviceAccounts`.
                    maxLength: 253
                    pattern: ^[a-z0-9][-a-z0-9.]*$
                    type: string
                  stsEndpoint:
                    description: 'URL of the STS server, such as `https://sts.example.com`, which is also the audience of the tokens. Default: Amazon''s for the region, with the audience `sts.amazonaws.com`.'
                    maxLength: 512
                    nullable: true
                    pattern: ^https?://[!-~]+$
                    type: string
                required:
                - roleARN
                - serviceAccountName
                type: object
            required:
            - bucket
            type: object
            x-kubernetes-validations:
            - message: 'spec needs exactly one kind of credentials: set credentialsSecretRef, webIdentity or ambientCredentials'
              rule: '[has(self.credentialsSecretRef), has(self.webIdentity), self.ambientCredentials].exists_one(given, given)'
            - fieldPath: .region
              message: 'spec.region is not a region of Amazon: write one such as eu-central-1, or set spec.webIdentity.stsEndpoint'
              rule: '!has(self.webIdentity) || has(self.webIdentity.stsEndpoint) || self.region.matches(''^[a-z]+(-[a-z]+)+-[0-9]+$'')'
          status:
            description: State of a bucket. The operator tests it every 30 seconds by writing, reading, listing and deleting a small object.
            nullable: true
            properties:
              conditions:
                default: []
                description: The condition `Ready`.
                items:
                  description: Condition contains details for one aspect of the current state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition transitioned from one status to another. This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating details about the transition. This may be an empty string.
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation that the condition was set based upon. For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date with respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating the reason for the condition's last transition. Producers of specific condition types may define expected values and meanings for this field, and whether the values are considered a guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              credentialsVersion:
                description: The `metadata.resourceVersion` of each Secret that the last test used.
                nullable: true
                type: string
              observedGeneration:
                default: 0
                description: The `metadata.generation` that this status describes.
                format: int64
                type: integer
              probedAt:
                description: Time of the last test.
                format: date-time
                nullable: true
                type: string
              problem:
                description: Why the last test failed.
                nullable: true
                properties:
                  attempts:
                    description: Number of attempts so far.
                    format: int32
                    type: integer
                  class:
                    description: Class of the problem.
                    enum:
                    - AccessDenied
                    - NoSuchBucket
                    - NotFound
                    - Dns
                    - Tls
                    - ClockSkew
                    - Throttled
                    - Timeout
                    - Unreachable
                    - NotS3
                    - Damaged
                    - ForeignOwner
                    - ArchiveMissing
                    - VolumesBehind
                    - Forked
                    - SecretMissing
                    - InvalidCertificate
                    - CertificateExpiring
                    - InvalidUsers
                    - ReferenceMissing
                    - NodesSilent
                    - NoReadyPods
                    - ForeignStore
                    - AmbiguousBootstrap
                    - AmbiguousLineage
                    - BucketInUse
                    - NothingToRestore
                    - TargetBeyondEnd
                    - TargetTooEarly
                    - QuorumLost
                    - UnderReplicated
                    - DiskFull
                    - DiskSlow
                    - CopyTooSlow
                    - ReplicaStopped
                    - WrongVersion
                    - ObjectRejected
                    - InvalidSchedule
                    - InvalidTable
                    - Superseded
                    - Internal
                    type: string
                  message:
                    description: What is wrong, and what to do about it.
                    type: string
                  retryable:
                    description: Whether the operator tries again by itself.
                    type: boolean
                  since:
                    description: When the problem was first seen.
                    format: date-time
                    type: string
                required:
                - attempts
                - class
                - message
                - retryable
                - since
                type: object
              verifiedSpec:
                description: The last spec that passed a test, as JSON. Nodes keep using it while a newer spec fails the test.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: KVObjectStore
        type: object
    served: true
    storage: true
    subresources:
      status: {}
