{{- if gt (int .Values.members) 1 -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "martlet.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "martlet.labels" . | nindent 4 }}
spec:
  # Two of three members are a quorum.
  maxUnavailable: 1
  selector:
    matchLabels:
      app: {{ include "martlet.name" . }}
{{- end }}
