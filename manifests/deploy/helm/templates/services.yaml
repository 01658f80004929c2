{{- $name := include "martlet.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "martlet.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Members must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app: {{ $name }}
  ports:
  - {name: client, port: 2379}
  - {name: peer, port: 2380}
  - {name: metrics, port: 2381}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-client
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "martlet.labels" . | nindent 4 }}
spec:
  selector:
    app: {{ $name }}
  ports:
  - {name: client, port: 2379, targetPort: client}
