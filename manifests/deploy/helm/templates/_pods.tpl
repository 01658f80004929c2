{{/* This file has what the pods of the members and those of a restore share. */}}

{{/* Turns a map into a list of flags. Numbers go through JSON, because Helm prints large ones with an exponent. */}}
{{- define "martlet.flags" }}
{{- range $name, $value := . }}
{{- if kindIs "string" $value }}
- {{ printf "--%s=%s" $name $value | quote }}
{{- else if not (kindIs "invalid" $value) }}
- --{{ $name }}={{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "martlet.s3Flags" }}
{{- with .Values.backup.s3 }}
{{- if .endpoint }}
- {{ print "--backup-s3-endpoint=" .endpoint | quote }}
{{- end }}
{{- if .region }}
- {{ print "--backup-s3-region=" .region | quote }}
{{- end }}
{{- if .virtualHost }}
- --backup-s3-virtual-host
{{- end }}
{{- if .credentialsSecret }}
- --backup-s3-credentials-file=/etc/martlet/s3/credentials
{{- end }}
{{- if .caSecret }}
- --backup-s3-ca-file=/etc/martlet/s3-ca/ca.crt
{{- end }}
{{- end }}
{{- end }}

{{/* The same settings as variables, which martletctl reads under `kubectl exec`. */}}
{{- define "martlet.s3Variables" }}
{{- range include "martlet.s3Flags" . | fromYamlArray }}
{{- $flag := trimPrefix "--" . | splitn "=" 2 }}
- {name: ETCD_{{ $flag._0 | upper | replace "-" "_" }}, value: {{ $flag._1 | default "true" | quote }}}
{{- end }}
{{- end }}

{{- define "martlet.podSettings" -}}
automountServiceAccountToken: false
# A Service whose name begins with "etcd" would add variables that look like the server's settings.
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- with .Values.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
{{- range . }}
- name: {{ quote . }}
{{- end }}
{{- end }}
{{- range $field, $value := pick .Values.placement "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* The template of a Job's pod, up to its containers. */}}
{{- define "martlet.jobPod" -}}
metadata:
  {{- $app := print (include "martlet.name" .) "-restore" }}
  labels: {{ merge (dict "app" $app) (.Values.podLabels | default dict) | toJson }}
  {{- with .Values.podAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- include "martlet.podSettings" . | nindent 2 }}
  restartPolicy: Never
  {{- with .Values.placement.nodeAffinity }}
  affinity:
    nodeAffinity: {{ toJson . }}
  {{- end }}
{{- end }}

{{- define "martlet.containerSettings" -}}
image: "{{ .Values.image.repository }}:{{ include "martlet.tag" . }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
resources: {{ toJson .Values.resources }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: {{ toJson .Values.securityContext }}
{{- end }}

{{/*
martletctl needs temporary files to check backups. They go to the data volume, unless the values mount one at /tmp. An
emptyDir would make `kubectl drain` refuse the pod.
*/}}
{{- define "martlet.temporaryDirectory" }}
{{- $directory := "/var/lib/martlet" }}
{{- range .Values.extraVolumeMounts }}
  {{- if eq (clean (toString .mountPath)) "/tmp" }}{{ $directory = "/tmp" }}{{ end }}
{{- end }}
{{- $directory }}
{{- end }}

{{- define "martlet.sharedMounts" }}
{{- if .Values.backup.s3.credentialsSecret }}
- {name: s3, mountPath: /etc/martlet/s3, readOnly: true}
{{- end }}
{{- if .Values.backup.s3.caSecret }}
- {name: s3-ca, mountPath: /etc/martlet/s3-ca, readOnly: true}
{{- end }}
{{- range .Values.extraVolumeMounts }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* The volumes name their keys, so that a Secret without its key stops the pod instead of only the backups. */}}
{{- define "martlet.sharedVolumes" }}
{{- with .Values.backup.s3.credentialsSecret }}
- name: s3
  secret: {secretName: {{ quote . }}, defaultMode: 0440, items: [{key: credentials, path: credentials}]}
{{- end }}
{{- with .Values.backup.s3.caSecret }}
- name: s3-ca
  secret: {secretName: {{ quote . }}, defaultMode: 0440, items: [{key: ca.crt, path: ca.crt}]}
{{- end }}
{{- range .Values.extraVolumes }}
- {{ toJson . }}
{{- end }}
{{- end }}
