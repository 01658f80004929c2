{{- if eq .Values.tls.source "cert-manager" }}
{{- $name := include "martlet.name" . }}
{{- if not .Values.tls.certManager.issuerRef }}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-self-signed
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "martlet.labels" . | nindent 4 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-ca
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "martlet.labels" . | nindent 4 }}
  # cert-manager can be configured to delete a Secret with its Certificate.
  annotations: {{- include "martlet.keepSecret" . | nindent 4 }}
spec:
  isCA: true
  commonName: martlet-ca
  secretName: {{ $name }}-ca
  duration: 87600h
  # A renewal with a new key would replace the CA.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef:
    name: {{ $name }}-self-signed
    kind: Issuer
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "martlet.labels" . | nindent 4 }}
spec:
  ca:
    secretName: {{ $name }}-ca
{{- end }}

{{- range $role, $subject := include "martlet.subjects" . | fromYaml }}
{{- /* The user's own issuer may refuse names outside its domains. */}}
{{- if and (eq $role "server") (not $.Values.tls.certManager.issuerRef) }}
  {{- $aliases := include "martlet.serviceAliases" $ | fromYamlArray }}
  {{- $_ := set $subject "dnsNames" (concat $subject.dnsNames $aliases | uniq) }}
{{- end }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-{{ $role }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "martlet.labels" $ | nindent 4 }}
spec:
  {{- toYaml $subject | nindent 2 }}
  secretName: {{ include "martlet.secret" (list $ $role) }}
  duration: 2160h
  renewBefore: 720h
  privateKey: {algorithm: ECDSA, size: 256}
  issuerRef: {{ $.Values.tls.certManager.issuerRef | default (dict "name" $name "kind" "Issuer") | toJson }}
{{- end }}
{{- end }}
