# The manual's page "Martlet with Helm" shows how to use these values.

# 1 or 3. The number cannot change after the installation.
members: 3

# `run` runs the members. `stop` stops all of them, and keeps their volumes. `restore` replaces the data of stopped
# members with a backup.
mode: run

image:
  repository: martlet
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # The names of Secrets with credentials for the registry.
  pullSecrets: []

# Each member claims one volume.
storage:
  size: 20Gi
  # The default is the cluster's default StorageClass.
  className: ""

resources:
  requests:
    cpu: 250m
    memory: 512Mi
  limits:
    memory: 4Gi

placement:
  # `required` gives each member a node of its own. `preferred` lets members share a node, whose loss can then stop the
  # cluster.
  antiAffinity: required
  # topology.kubernetes.io/zone separates the members by zone instead.
  topologyKey: kubernetes.io/hostname
  nodeSelector: {}
  nodeAffinity: {}
  tolerations: []
  priorityClassName: ""

# One of three pods becomes ready no earlier than this. An upgrade or a drain then stops the next pod, so by then DNS
# must have dropped this pod's old address. CoreDNS usually caches it for 30 s.
readinessDelaySeconds: 35

# Flags of the server, without their dashes. The value null removes one of these defaults.
flags:
  watch-progress-notify-interval: 5s
  # A number of bytes, without a unit. This is 8Gi.
  quota-backend-bytes: 8589934592
  auto-compaction-mode: periodic
  auto-compaction-retention: 1h

tls:
  # Where the certificates come from: `chart`, `cert-manager` or `existing`.
  source: chart
  clusterDomain: cluster.local
  # More DNS names and IP addresses under which clients reach the members.
  extraNames: []
  extraAddresses: []
  chart:
    # Raise this number to issue new certificates from the same CA.
    generation: 1
    days: 3650
  certManager:
    # By default, the chart creates a CA and an Issuer. Every certificate of your own issuer's CA can read all data.
    issuerRef: {}
  # The names of Secrets with tls.crt, tls.key and ca.crt. The defaults are NAME-server-tls, and so on.
  existing:
    serverSecret: ""
    peerSecret: ""
    clientSecret: ""
    # The common name in the peer certificate. No client's certificate may have it.
    peerCommonName: martlet-peer

backup:
  # s3://BUCKET/PREFIX turns on continuous backups.
  location: ""
  # Public keys of the encryption tool age. Without one, the backups contain the clients' Secrets in clear text.
  recipients: []
  interval: 1h
  changesInterval: 10s
  keep: 24
  keepDaily: 7
  keepWeekly: 6
  s3:
    # The default is Amazon's endpoint for the region.
    endpoint: ""
    region: ""
    virtualHost: false
    # A Secret whose key `credentials` is an AWS credentials file. It is not needed if the service account has a role.
    credentialsSecret: ""
    # A Secret whose key `ca.crt` is the CA of the S3 server.
    caSecret: ""

# These values apply in the mode `restore`.
restore:
  # A backup location, or the path of a snapshot in one of extraVolumes. The default is backup.location.
  from: ""
  # A Secret whose key `identity.txt` is the private key of encrypted backups.
  identitySecret: ""
  # Flags of `martletctl snapshot restore`: to-revision, to-time, history, chain, bump-revision and skip-hash-check.
  flags: {}

monitoring:
  # Creates a PodMonitor for the Prometheus Operator.
  podMonitor: false
  interval: 30s
  # Creates a PrometheusRule: --set-file monitoring.rules=deploy/monitoring/rules.yaml
  rules: ""
  # Creates a ConfigMap for Grafana's sidecar: --set-file monitoring.dashboard=deploy/monitoring/dashboard.json
  dashboard: ""
  # The labels by which your Prometheus selects these objects.
  labels: {}

# These values apply to the pods of the members and of a restore.
serviceAccountName: ""
podAnnotations: {}
podLabels: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  # Otherwise the kubelet opens the data files to the group at every start.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
# The capability IPC_LOCK lets the server lock its code in memory only if it runs as root.
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
extraVolumes: []
extraVolumeMounts: []
