{{- include "martlet.check" . }}
{{- $name := include "martlet.name" . }}
{{- $domain := include "martlet.domain" . }}
{{- $peerName := ternary .Values.tls.existing.peerCommonName "martlet-peer" (eq .Values.tls.source "existing") -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "martlet.labels" . | nindent 4 }}
  # The next upgrade compares its values with these.
  annotations:
    martlet/issuer: {{ include "martlet.issuer" . | quote }}
    martlet/server-secret: {{ include "martlet.secret" (list . "server") | quote }}
    martlet/peer-secret: {{ include "martlet.secret" (list . "peer") | quote }}
    martlet/storage: {{ include "martlet.storage" . | quote }}
    {{- if eq .Values.mode "restore" }}
    # Argo CD does not compare hooks, and runs them only if another object has changed.
    martlet/restore-request: {{ pick .Values "restore" "backup" | toJson | sha256sum | quote }}
    {{- end }}
spec:
  serviceName: {{ $name }}
  replicas: {{ if eq .Values.mode "run" }}{{ .Values.members }}{{ else }}0{{ end }}
  # No member becomes ready alone, so they must start together.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: {{ $name }}
  template:
    metadata:
      labels: {{ merge (include "martlet.labels" . | fromYaml) (.Values.podLabels | default dict) | toJson }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "martlet.podSettings" . | nindent 6 }}
      terminationGracePeriodSeconds: 60
      affinity:
        {{- with .Values.placement.nodeAffinity }}
        nodeAffinity: {{ toJson . }}
        {{- end }}
        podAntiAffinity:
          {{- $selector := dict "matchLabels" (dict "app" $name) }}
          {{- $term := dict "topologyKey" .Values.placement.topologyKey "labelSelector" $selector }}
          {{- if eq .Values.placement.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
          - {{ toJson $term }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm: {{ toJson $term }}
          {{- end }}
      containers:
      - name: martlet
        {{- include "martlet.containerSettings" . | nindent 8 }}
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        # These two settings are variables, because an older image would refuse them as flags.
        - name: ETCD_STATEFULSET_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        # Otherwise two pods on new volumes could create an empty cluster while the pod with the data is down.
        - name: ETCD_BOOTSTRAP_NEEDS_ALL
          value: "true"
        - {name: TMPDIR, value: {{ include "martlet.temporaryDirectory" . }}}
        # These let `kubectl exec` run martletctl without flags.
        - {name: ETCDCTL_ENDPOINTS, value: "https://localhost:2379"}
        - {name: ETCDCTL_CACERT, value: /etc/martlet/server/ca.crt}
        - {name: ETCDCTL_CERT, value: /etc/martlet/server/tls.crt}
        - {name: ETCDCTL_KEY, value: /etc/martlet/server/tls.key}
        {{- if .Values.backup.location }}
        {{- include "martlet.s3Variables" . | indent 8 }}
        {{- end }}
        command:
        - martlet
        - --name=$(POD_NAME)
        - --data-dir=/var/lib/martlet/data
        - --listen-client-urls=https://0.0.0.0:2379
        - --advertise-client-urls=https://$(POD_NAME).{{ $domain }}:2379
        - --listen-peer-urls=https://0.0.0.0:2380
        - --initial-advertise-peer-urls=https://$(POD_NAME).{{ $domain }}:2380
        - --initial-cluster={{ include "martlet.initialCluster" . }}
        - --initial-cluster-state=new
        - --initial-cluster-token={{ $name }}
        - --cert-file=/etc/martlet/server/tls.crt
        - --key-file=/etc/martlet/server/tls.key
        - --trusted-ca-file=/etc/martlet/server/ca.crt
        - --client-cert-auth=true
        - --peer-cert-file=/etc/martlet/peer/tls.crt
        - --peer-key-file=/etc/martlet/peer/tls.key
        - --peer-trusted-ca-file=/etc/martlet/peer/ca.crt
        - --peer-client-cert-auth=true
        # Members are recognised by the name in their certificate, because the addresses of pods change. The same CA
        # also signs clients' certificates, which must not be accepted for members.
        - {{ print "--peer-cert-allowed-cn=" $peerName | quote }}
        - --peer-skip-client-san-verification=true
        - --listen-metrics-urls=http://0.0.0.0:2381
        {{- include "martlet.flags" .Values.flags | indent 8 }}
        {{- if .Values.backup.location }}
        - {{ print "--backup-to=" .Values.backup.location | quote }}
        - --backup-interval={{ .Values.backup.interval }}
        - --backup-changes-interval={{ .Values.backup.changesInterval }}
        - --backup-keep={{ int .Values.backup.keep }}
        - --backup-keep-daily={{ int .Values.backup.keepDaily }}
        - --backup-keep-weekly={{ int .Values.backup.keepWeekly }}
        {{- with .Values.backup.recipients }}
        - --backup-recipient={{ join "," . }}
        {{- end }}
        {{- include "martlet.s3Flags" . | indent 8 }}
        {{- end }}
        ports:
        - {name: client, containerPort: 2379}
        - {name: peer, containerPort: 2380}
        - {name: metrics, containerPort: 2381}
        # /livez does not need a leader, so a member that waits for the others is not restarted.
        startupProbe:
          httpGet: {path: /livez, port: metrics}
          periodSeconds: 5
          timeoutSeconds: 5
          failureThreshold: 120
        livenessProbe:
          httpGet: {path: /livez, port: metrics}
          periodSeconds: 10
          timeoutSeconds: 15
          failureThreshold: 8
        readinessProbe:
          httpGet: {path: /readyz, port: metrics}
          {{- if gt (int .Values.members) 1 }}
          {{- /* With --reuse-values, a release of 0.8.0 lacks this value. */}}
          initialDelaySeconds: {{ pluck "readinessDelaySeconds" .Values (dict "readinessDelaySeconds" 35) | first }}
          {{- end }}
          periodSeconds: 5
          timeoutSeconds: 5
        volumeMounts:
        - {name: data, mountPath: /var/lib/martlet}
        - {name: server-tls, mountPath: /etc/martlet/server, readOnly: true}
        - {name: peer-tls, mountPath: /etc/martlet/peer, readOnly: true}
        {{- include "martlet.sharedMounts" . | indent 8 }}
      volumes:
      {{- range list "server" "peer" }}
      - name: {{ . }}-tls
        secret:
          secretName: {{ include "martlet.secret" (list $ .) | quote }}
          defaultMode: 0440
      {{- end }}
      {{- include "martlet.sharedVolumes" . | indent 6 }}
  volumeClaimTemplates:
  - metadata:
      name: data
      # The API server refuses any change to this template, and so another number of members, even where the chart
      # cannot look at the cluster. The claims inherit the annotation, and keep it after an uninstall.
      annotations:
        martlet/members: {{ quote .Values.members }}
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .Values.storage.className }}
      storageClassName: {{ quote . }}
      {{- end }}
      resources:
        requests:
          storage: {{ .Values.storage.size }}
