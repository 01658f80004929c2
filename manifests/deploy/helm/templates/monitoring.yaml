{{- $name := include "martlet.name" . }}
{{- $labels := mergeOverwrite (include "martlet.labels" . | fromYaml) (.Values.monitoring.labels | default dict) }}

{{- if .Values.monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels:
      app: {{ $name }}
  podMetricsEndpoints:
  - port: metrics
    interval: {{ .Values.monitoring.interval }}
    # The alert rules and the dashboard select this job. The address of a pod changes, so its name is the instance.
    relabelings:
    - {action: replace, targetLabel: job, replacement: martlet}
    - action: replace
      targetLabel: instance
      sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_name]
      separator: /
{{- end }}

{{- with .Values.monitoring.rules }}
{{- if not (fromYaml .).groups }}
  {{- fail "monitoring.rules has no groups of rules. Pass deploy/monitoring/rules.yaml with --set-file." }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{ toJson $labels }}
spec: {{- fromYaml . | toYaml | nindent 2 }}
{{- end }}

{{- with .Values.monitoring.dashboard }}
{{- if not (fromJson .).panels }}
  {{- fail "monitoring.dashboard has no panels. Pass deploy/monitoring/dashboard.json with --set-file." }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  namespace: {{ quote $.Release.Namespace }}
  labels: {{ mergeOverwrite (dict "grafana_dashboard" "1") $labels | toJson }}
data:
  martlet.json: {{ toJson . }}
{{- end }}
