{{- if and (has .Release.Namespace .Values.watchNamespaces) (gt (len .Values.watchNamespaces) 1) }}
{{- fail "watchNamespaces has the operator's namespace among others, whose Secrets a KVCluster there could read: install the operator in a namespace of its own" }}
{{- end }}
{{- if has (include "strata.account" .) .Values.s3.serviceAccounts }}
{{- fail "s3.serviceAccounts has the operator's own ServiceAccount: create another one for the bucket" }}
{{- end }}
{{- if .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "strata.account" . }}
  labels:
    {{- include "strata.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- $managed := .Values.watchNamespaces | default (list .Release.Namespace) }}
{{- range $namespace := append $managed .Release.Namespace | uniq }}
---
# Rights in this namespace, and none beyond it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "strata.account" $ }}
  namespace: {{ $namespace | quote }}
  labels:
    {{- include "strata.labels" $ | nindent 4 }}
rules:
  {{- if has $namespace $managed }}
  # What people declare: read, and given a status. Nothing of the spec is ever written.
  - apiGroups: [strata.dev]
    resources: [kvclusters, kvobjectstores, kvbackups, kvloads, kvrestores, kvscheduledbackups]
    verbs: [get, list, watch]
  - apiGroups: [strata.dev]
    resources: [kvclusters/status, kvobjectstores/status, kvbackups/status, kvloads/status, kvrestores/status, kvscheduledbackups/status]
    verbs: [update]
  # Schedules create backups, and delete their own old ones.
  - apiGroups: [strata.dev]
    resources: [kvbackups]
    verbs: [create, delete]
  # Rehearsals of backups. The operator replaces a waiting Job whose settings have changed; Kubernetes deletes the finished ones.
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, create, delete]
  # So that what the operator makes may name its KVCluster as an owner that blocks deletion.
  - apiGroups: [strata.dev]
    resources: [kvclusters/finalizers]
    verbs: [update]
  # This namespace itself: its UID stands in the OWNER of archives.
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: [{{ $namespace | quote }}]
    verbs: [get]
  # What a cluster is made of. Deleted are StatefulSets whose volumes have grown, to be created anew, and NetworkPolicies, Services and mirrors that are switched off.
  - apiGroups: [apps]
    resources: [statefulsets, deployments]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [services]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [serviceaccounts]
    verbs: [list, watch, create, patch]
  # Configurations are applied, and deleted when no pod has them. What the operator's orders follow from is replaced as it was read, or deleted where it was another KVCluster's.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list, watch, create, patch]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list, watch, create, patch, delete]
  # The certificates of clusters are written; credentials of object stores and passwords are read.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, update]
  # Pods are restarted by deleting them, one at a time.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch, delete]
  # Volumes grow by a patch of their claims. Deleted are claims that no shard needs any more, of pods that leave or do not come back.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list, watch, patch, delete]
  # A new cluster gets no default requests that the namespace forbids.
  - apiGroups: [""]
    resources: [limitranges]
    verbs: [list]
  # What happened is told.
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create]
  {{- with $.Values.s3.serviceAccounts }}
  # Tokens for the web identity of KVObjectStores.
  - apiGroups: [""]
    resources: [serviceaccounts/token]
    resourceNames: {{ toJson . }}
    verbs: [create]
  {{- end }}
  {{- end }}
  {{- if eq $namespace $.Release.Namespace }}
  # One operator leads. Kubernetes cannot restrict `create` to a name.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ $.Release.Name | quote }}]
    verbs: [get, update]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "strata.account" $ }}
  namespace: {{ $namespace | quote }}
  labels:
    {{- include "strata.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "strata.account" $ }}
subjects:
  - kind: ServiceAccount
    name: {{ include "strata.account" $ }}
    namespace: {{ $.Release.Namespace }}
{{- end }}
{{- if .Values.readMachines }}
{{- $name := printf "strata:%s:%s" .Release.Namespace (include "strata.account" .) }}
---
# To tell a deleted machine from one that is down. Both kinds are read only for a pod that does not start.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name | quote }}
  labels:
    {{- include "strata.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get]
  # A volume names its machine by a label, which only a list can find.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name | quote }}
  labels:
    {{- include "strata.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name | quote }}
subjects:
  - kind: ServiceAccount
    name: {{ include "strata.account" . }}
    namespace: {{ .Release.Namespace }}
{{- end }}
{{- end }}
