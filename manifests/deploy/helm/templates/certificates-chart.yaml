{{- /*
The chart reuses the Secrets that it finds. Under `helm template` it finds none, and creates another CA each time. The
Secrets are immutable so that the API server refuses that CA. A renewal therefore creates Secrets with new names.
*/}}

{{- define "martlet.keepSecret" -}}
helm.sh/resource-policy: keep
argocd.argoproj.io/sync-options: Prune=false,Delete=false
kustomize.toolkit.fluxcd.io/prune: disabled
{{- end }}

{{- if eq .Values.tls.source "chart" }}
{{- $name := include "martlet.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $generation := int .Values.tls.chart.generation }}
{{- $days := int .Values.tls.chart.days }}
{{- $subjects := include "martlet.subjects" . | fromYaml }}

{{- $hadAuthority := or (gt $generation 1) (lookup "apps/v1" "StatefulSet" $namespace $name) }}
{{- range keys $subjects }}
  {{- $hadAuthority = or $hadAuthority (lookup "v1" "Secret" $namespace (include "martlet.secret" (list $ .))) }}
{{- end }}

{{- $authority := "" }}
{{- $stored := lookup "v1" "Secret" $namespace (print $name "-ca") }}
{{- if $stored }}
  {{- $authority = buildCustomCert (get $stored.data "tls.crt") (get $stored.data "tls.key") }}
{{- else if $hadAuthority }}
  {{- include "martlet.refuse" (list
    (printf "The Secret %s-ca was not found, and a new CA would lock out the members and their clients." $name)
    "Put that Secret back, or keep the certificates with tls.source=existing."
    "`helm template` and Argo CD cannot read Secrets, so they cannot renew certificates."
    "For a new CA, uninstall the release, delete its Secrets, and install it with tls.chart.generation=1.") }}
{{- else }}
  {{- $authority = genCAWithKey "martlet-ca" 10950 (genPrivateKey "ecdsa") }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-ca
  namespace: {{ quote $namespace }}
  labels: {{- include "martlet.labels" . | nindent 4 }}
  annotations: {{- include "martlet.keepSecret" . | nindent 4 }}
type: kubernetes.io/tls
immutable: true
data:
  tls.crt: {{ b64enc $authority.Cert }}
  tls.key: {{ b64enc $authority.Key }}

{{- range $role, $subject := $subjects }}
{{- $secretName := include "martlet.secret" (list $ $role) }}
{{- $names := $subject.dnsNames | default list }}
{{- $addresses := $subject.ipAddresses | default list }}
{{- $request := printf "%d days for %s" $days (concat (list $subject.commonName) $names $addresses | join ", ") }}

{{- $secret := lookup "v1" "Secret" $namespace $secretName }}
{{- $data := $secret.data }}
{{- if $secret }}
  {{- $hasSameRequest := eq $request (dig "metadata" "annotations" "martlet/request" $request $secret) }}
  {{- $hasSameAuthority := eq (get $data "ca.crt") (b64enc $authority.Cert) }}
  {{- if not (and $hasSameRequest $hasSameAuthority) }}
    {{- include "martlet.refuse" (list
      (printf "The Secret %s is immutable, and has other names, another lifetime or another CA." $secretName)
      (printf "To issue new certificates, set tls.chart.generation=%d." (add1 $generation))) }}
  {{- end }}
{{- else }}
  {{- /* The aliases are not part of the request, so that a Secret without them stays in use. */}}
  {{- if eq $role "server" }}
    {{- $names = concat $names (include "martlet.serviceAliases" $ | fromYamlArray) | uniq }}
  {{- end }}
  {{- $issued := genSignedCertWithKey $subject.commonName $addresses $names $days $authority (genPrivateKey "ecdsa") }}
  {{- $data = dict "tls.crt" (b64enc $issued.Cert) "tls.key" (b64enc $issued.Key) "ca.crt" (b64enc $authority.Cert) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secretName }}
  namespace: {{ quote $namespace }}
  labels: {{- include "martlet.labels" $ | nindent 4 }}
  annotations:
    {{- include "martlet.keepSecret" $ | nindent 4 }}
    martlet/request: {{ quote $request }}
type: kubernetes.io/tls
immutable: true
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
