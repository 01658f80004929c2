{{/* The name of the StatefulSet, and the prefix of all other names. */}}
{{- define "martlet.name" -}}
{{- if contains "martlet" .Release.Name }}{{ .Release.Name }}{{ else }}{{ .Release.Name }}-martlet{{ end }}
{{- end }}

{{- define "martlet.labels" -}}
app: {{ include "martlet.name" . }}
app.kubernetes.io/name: martlet
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "martlet.tag" -}}
{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* The domain of the headless Service, under which each member has a name. */}}
{{- define "martlet.domain" -}}
{{ include "martlet.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "martlet.initialCluster" -}}
{{- range $number := until (int .Values.members) }}
  {{- $pod := printf "%s-%d" (include "martlet.name" $) $number }}
  {{- if $number }},{{ end }}{{ $pod }}=https://{{ $pod }}.{{ include "martlet.domain" $ }}:2380
{{- end }}
{{- end }}

{{- define "martlet.endpoints" -}}
{{- range $number := until (int .Values.members) }}
  {{- if $number }},{{ end }}https://{{ include "martlet.name" $ }}-{{ $number }}.{{ include "martlet.domain" $ }}:2379
{{- end }}
{{- end }}

{{/* The name of a certificate's Secret. It takes a list of the root context and `server`, `peer` or `client`. */}}
{{- define "martlet.secret" -}}
{{- $tls := (first .).Values.tls }}
{{- $role := last . }}
{{- $name := printf "%s-%s-tls" (include "martlet.name" (first .)) $role }}
{{- if eq $tls.source "existing" }}
  {{- get $tls.existing (print $role "Secret") | default $name }}
{{- else if and (eq $tls.source "chart") (gt (int $tls.chart.generation) 1) }}
  {{- $name }}-{{ int $tls.chart.generation }}
{{- else }}
  {{- $name }}
{{- end }}
{{- end }}

{{/* Describes who issues the certificates, so that an upgrade can notice a change. */}}
{{- define "martlet.issuer" -}}
{{- .Values.tls.source }}
{{- if eq .Values.tls.source "cert-manager" }}
  {{- with .Values.tls.certManager.issuerRef }} with {{ .kind | default "Issuer" }} {{ .name }}{{ end }}
{{- end }}
{{- end }}

{{/* The subjects of the three certificates, in the fields of cert-manager. */}}
{{- define "martlet.subjects" -}}
{{- $members := include "martlet.domain" . }}
{{- $service := printf "%s-client.%s.svc" (include "martlet.name" .) .Release.Namespace }}
{{- $tls := .Values.tls -}}
server:
  commonName: martlet-server
  usages: [server auth, client auth]
  dnsNames:
  - "*.{{ $members }}"
  - "*.{{ $members }}.{{ $tls.clusterDomain }}"
  - {{ $members }}
  - {{ $service }}
  - {{ $service }}.{{ $tls.clusterDomain }}
  - localhost
  {{- range $tls.extraNames }}
  - {{ quote . }}
  {{- end }}
  ipAddresses: {{ prepend ($tls.extraAddresses | default list) "127.0.0.1" | toJson }}
peer:
  commonName: martlet-peer
  usages: [server auth, client auth]
  dnsNames: ["*.{{ $members }}", "*.{{ $members }}.{{ $tls.clusterDomain }}", localhost]
  ipAddresses: [127.0.0.1]
client:
  commonName: kube-apiserver
  usages: [client auth]
{{- end }}

{{/* The other names under which DNS resolves the two Services. The server's certificates of 0.8.0 lack them. */}}
{{- define "martlet.serviceAliases" -}}
{{- $name := include "martlet.name" . }}
{{- range list $name (print $name "-client") }}
- {{ . }}
- {{ . }}.{{ $.Release.Namespace }}
{{- end }}
- {{ include "martlet.domain" . }}.{{ .Values.tls.clusterDomain }}
{{- end }}
