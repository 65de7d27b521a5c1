{{- $monitoring := .Values.monitoring }}
{{- /* Each release has its own jobs, so that its rules see only its own pods. */}}
{{- $nodes := printf "%s/%s-nodes" .Release.Namespace .Release.Name }}
{{- $operator := printf "%s/%s-operator" .Release.Namespace .Release.Name }}
{{- $labels := merge (include "strata.labels" . | fromYaml) $monitoring.labels }}
{{- if $monitoring.podMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}-nodes
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  namespaceSelector:
    matchNames: {{ .Values.watchNamespaces | default (list .Release.Namespace) | toJson }}
  selector:
    matchLabels:
      app.kubernetes.io/name: strata
      app.kubernetes.io/managed-by: strata-operator
  podMetricsEndpoints:
    - port: status
      interval: {{ $monitoring.podMonitor.interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ quote $nodes }}}
        - {action: replace, targetLabel: cluster, sourceLabels: [__meta_kubernetes_pod_label_strata_dev_cluster]}
        # Tells a container that restarted from a pod that was replaced.
        - {action: replace, targetLabel: uid, sourceLabels: [__meta_kubernetes_pod_uid]}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}-operator
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "strata.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: status
      interval: {{ $monitoring.podMonitor.interval }}
      # Series of an object carry its namespace, not the operator's.
      honorLabels: true
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ quote $operator }}}
{{- end }}
{{- if $monitoring.rules.enabled }}
{{- $text := .Files.Get "monitoring/rules.yaml" | replace `"strata-nodes"` (quote $nodes) | replace `"strata-operator"` (quote $operator) }}
{{- $rules := list }}
{{- $unknown := $monitoring.rules.disabled }}
{{- range (first (fromYaml $text).groups).rules }}
{{- $unknown = without $unknown .alert }}
{{- $_ := set .annotations "runbook_url" (replace "{alert}" .alert $monitoring.rules.runbookUrl) }}
{{- if not (has .alert $monitoring.rules.disabled) }}
{{- $rules = append $rules . }}
{{- end }}
{{- end }}
{{- with $unknown }}
{{- fail (printf "monitoring.rules.disabled names the unknown alert %s: use a name from monitoring/rules.yaml of the chart" (first .)) }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  groups:
    {{- set (first (fromYaml $text).groups) "rules" $rules | list | toYaml | nindent 4 }}
{{- end }}
{{- if $monitoring.dashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-dashboard
  labels:
    {{- merge (dict) $labels $monitoring.dashboard.labels | toYaml | nindent 4 }}
data:
  strata.json: |
    {{- .Files.Get "monitoring/dashboard.json" | nindent 4 }}
{{- end }}
