{{- /*
One Job for each member replaces the data on its volume. The Jobs are hooks, so that Helm waits for them and reports a
failure, and so that `helm rollback` never repeats a restore.
*/}}
{{- if eq .Values.mode "restore" }}
{{- $name := include "martlet.name" . }}
{{- $source := .Values.restore.from | default .Values.backup.location }}

{{- /* `lookup` works if it finds the service account that every namespace has. */}}
{{- $canLookUp := lookup "v1" "ServiceAccount" .Release.Namespace "default" }}
{{- if and .Release.IsInstall $canLookUp }}
  {{- fail "A restore needs the members' volumes. Install with mode=run, and upgrade with mode=stop first." }}
{{- end }}

{{- /* The restored cluster needs an ID of its own, which all members derive from this token. */}}
{{- $token := printf "%s-%s" $name (randAlphaNum 12) }}

{{- range $number := until (int .Values.members) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-restore-{{ $number }}
  namespace: {{ quote $.Release.Namespace }}
  labels:
    app: {{ $name }}-restore
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation
    martlet/restore: {{ $token }}
spec:
  backoffLimit: 0
  template:
    {{- include "martlet.jobPod" $ | nindent 4 }}
      containers:
      - name: restore
        {{- include "martlet.containerSettings" $ | nindent 8 }}
        env:
        - {name: TMPDIR, value: {{ include "martlet.temporaryDirectory" $ }}}
        command:
        - martletctl
        - snapshot
        - restore
        - {{ quote $source }}
        - --replace
        - --data-dir=/var/lib/martlet/data
        - --name={{ $name }}-{{ $number }}
        - --initial-advertise-peer-urls=https://{{ $name }}-{{ $number }}.{{ include "martlet.domain" $ }}:2380
        - --initial-cluster={{ include "martlet.initialCluster" $ }}
        - --initial-cluster-token={{ $token }}
        {{- if $.Values.restore.identitySecret }}
        - --identity=/etc/martlet/identity/identity.txt
        {{- end }}
        {{- if hasPrefix "s3://" $source }}
        {{- include "martlet.s3Flags" $ | indent 8 }}
        {{- end }}
        {{- include "martlet.flags" $.Values.restore.flags | indent 8 }}
        volumeMounts:
        - {name: data, mountPath: /var/lib/martlet}
        {{- if $.Values.restore.identitySecret }}
        - {name: identity, mountPath: /etc/martlet/identity, readOnly: true}
        {{- end }}
        {{- include "martlet.sharedMounts" $ | indent 8 }}
      volumes:
      - name: data
        persistentVolumeClaim:
          claimName: data-{{ $name }}-{{ $number }}
      {{- with $.Values.restore.identitySecret }}
      - name: identity
        secret: {secretName: {{ quote . }}, defaultMode: 0440}
      {{- end }}
      {{- include "martlet.sharedVolumes" $ | indent 6 }}
{{- end }}

{{- /* These Jobs run first, and only mount the volumes. If one is missing or dead, no member is changed. */}}
{{- range $number := until (int .Values.members) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-volume-{{ $number }}
  namespace: {{ quote $.Release.Namespace }}
  labels:
    app: {{ $name }}-restore
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  # Argo CD has no time limit of its own. Kubernetes may need six minutes to take a volume from a lost node.
  activeDeadlineSeconds: 600
  template:
    {{- include "martlet.jobPod" $ | nindent 4 }}
      containers:
      - name: volume
        {{- include "martlet.containerSettings" $ | nindent 8 }}
        command: [martletctl, version]
        volumeMounts:
        - {name: data, mountPath: /var/lib/martlet}
      volumes:
      - name: data
        persistentVolumeClaim:
          claimName: data-{{ $name }}-{{ $number }}
{{- end }}
{{- end }}
