# Generated from crds/src; `UPDATE=1 cargo test -p strata-crds` writes it anew.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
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
              Connection settings for an S3 bucket in which clusters store their archives. KVClusters and KVRestores refer to this object.

              To rotate the credentials, change the Secret. The nodes need no restart, because they read the Secret from mounted files, which Kubernetes updates within about a minute. The operator does not test new credentials before the nodes use them. Keep the old credentials valid until all nodes have the new ones. When you change the KVObjectStore itself, the operator tests the new settings, and then restarts the nodes one by one.
            properties:
              ambientCredentials:
                default: false
                description: 'Whether the nodes and the operator use the AWS credentials of their own pod or machine, such as EKS Pod Identity or an instance role. The bucket must be listed in the value `s3.ambientBuckets` of the operator''s Helm chart. Default: false.'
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
                description: 'Secret with CA certificates in PEM format, in the entry `ca.crt`. They are used to verify the TLS certificates of `endpoint` and `webIdentity.stsEndpoint`. Default: the public certificate authorities.'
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
                description: Secret with the entries `accessKeyID` and `secretAccessKey`. Set exactly one of `credentialsSecretRef`, `webIdentity` and `ambientCredentials`.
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
                description: 'Server-side encryption of new objects. Existing objects stay as they are. Default: the bucket''s own encryption setting.'
                nullable: true
                properties:
                  bucketKey:
                    description: Whether SSE-KMS uses an S3 Bucket Key, which saves KMS requests. A policy that names the ARNs of objects denies it. By default, uploads ask for one, and follow the bucket's own setting if that is denied.
                    nullable: true
                    type: boolean
                  kmsKeyID:
                    description: 'Id or ARN of the key for SSE-KMS. Default: the store''s default key.'
                    maxLength: 2048
                    nullable: true
                    pattern: ^[!-~]+$
                    type: string
                  type:
                    description: Type of encryption. With `SSE-S3`, the object store manages the encryption keys. With `SSE-KMS`, a key management service does.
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
                - message: 'spec.encryption.bucketKey is for SSE-KMS: set spec.encryption.type to SSE-KMS, or remove bucketKey'
                  rule: '!has(self.bucketKey) || self.type == ''SSE-KMS'''
              endpoint:
                description: 'URL of the S3 server, such as `https://s3.example.com`. Default: the Amazon S3 endpoint of `region`.'
                maxLength: 512
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: 'spec.endpoint is not an endpoint: write http:// or https:// and a host without a path, such as https://s3.example.com'
                  rule: self.matches('^https?://[^/]+/?$')
              omitMultipartChecksums:
                description: 'Whether multipart uploads use Content-MD5 without trying CRC-32 first. Without this setting, they change to Content-MD5 when the store refuses CRC-32 with status 400 or 501. Default: false.'
                type: boolean
              pathStyle:
                default: true
                description: 'Whether to use path-style addressing, with the bucket name in the path of the URL. If false, the bucket name is part of the host name (virtual-host addressing). Default: true.'
                type: boolean
              region:
                default: us-east-1
                description: 'Region that requests are signed for. If your S3 server has no regions, keep the default. Default: us-east-1.'
                maxLength: 63
                minLength: 1
                type: string
              sessionToken:
                default: false
                description: 'Whether the access key of `credentialsSecretRef` is temporary. If so, the Secret needs a third entry, `sessionToken`. Default: false.'
                type: boolean
              webIdentity:
                description: IAM role that the nodes and the operator assume by presenting a ServiceAccount token, as with IAM roles for service accounts (IRSA).
                nullable: true
                properties:
                  roleARN:
                    description: ARN of the role, such as `arn:aws:iam::111122223333:role/strata`.
                    maxLength: 2048
                    pattern: ^arn:[!-~]+$
                    type: string
                  serviceAccountName:
                    description: Name of a ServiceAccount in this namespace. The storage nodes run as this ServiceAccount, and the operator requests tokens for it. The name must be listed in the value `s3.serviceAccounts` of the operator's Helm chart.
                    maxLength: 253
                    pattern: ^[a-z0-9][-a-z0-9.]*$
                    type: string
                  stsEndpoint:
                    description: URL of the STS server, such as `https://sts.example.com`. This URL is also the audience of the ServiceAccount tokens. By default, the AWS STS endpoint of `region` is used, with the audience `sts.amazonaws.com`.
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
            description: State of a bucket. The operator tests the bucket every 30 seconds by writing, reading, listing and deleting a small object. It tests multipart uploads once for each spec. A bucket with versioning is written to once an hour, and otherwise only listed.
            nullable: true
            properties:
              conditions:
                default: []
                description: The condition `Ready`, and `Versioned` for a bucket that keeps old versions of objects.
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
                description: When the operator last tested the bucket.
                format: date-time
                nullable: true
                type: string
              problem:
                description: Why the last test of the bucket failed.
                nullable: true
                properties:
                  attempts:
                    description: Number of attempts so far.
                    format: int32
                    type: integer
                  class:
                    description: Error class of the problem, such as `AccessDenied`.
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
                    - CheckpointFailing
                    - ArchiveFailing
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
                    - ShardsUnavailable
                    - ShardsLost
                    - StoreQuarantined
                    - ReplicaDamaged
                    - MachineGone
                    - UnderReplicated
                    - SecondZoneMissing
                    - DiskFull
                    - DiskSlow
                    - CopyTooSlow
                    - ReplicaStopped
                    - WrongVersion
                    - ObjectRejected
                    - NameConflict
                    - InvalidSchedule
                    - InvalidTable
                    - InvalidSplit
                    - InvalidDurability
                    - RecoveryRefused
                    - Superseded
                    - Internal
                    type: string
                  message:
                    description: What is wrong, and what to do about it.
                    type: string
                  retryable:
                    description: Whether the operator retries automatically.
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
                description: The last spec that passed the operator's test of the bucket, as JSON. If a newer spec fails the test, the nodes keep using the spec stored here.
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
