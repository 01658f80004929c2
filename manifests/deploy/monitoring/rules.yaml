# Alerts and recording rules for a Prometheus job named martlet. The thresholds suit a cluster of some hundred nodes.
groups:
- name: martlet-availability
  rules:
  - alert: MartletMembersDown
    expr: count by (job) (up{job="martlet"} == 0) > 0
    for: 3m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value }} members of {{ $labels.job }} do not respond"
  - alert: MartletNoLeader
    expr: min by (instance) (etcd_server_has_leader{job="martlet"}) == 0
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: "{{ $labels.instance }} has no leader: writes and linearizable reads fail"
  - alert: MartletCommitsStalled
    expr: martlet_commits_stalled{job="martlet"} == 1
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: "writes at {{ $labels.instance }} reach no majority: look for stalled disks and a wrong MTU"
  - alert: MartletManyLeaderChanges
    expr: increase(etcd_server_leader_changes_seen_total{job="martlet"}[15m]) > 4
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }} saw {{ $value }} elections in 15 minutes: look at disk and network latency"
  - alert: MartletAlarm
    expr: max by (alarm_type) (etcd_debugging_server_alarms{job="martlet"}) == 1
    labels:
      severity: critical
    annotations:
      summary: "the alarm {{ $labels.alarm_type }} is raised"
  - alert: MartletRepair
    expr: martlet_log_recovering{job="martlet"} + martlet_store_repairing{job="martlet"} > 0
    for: 1m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }} repairs its store or recovers its log, and does not vote: its log says what it waits for"
  - alert: MartletPeerLost
    expr: etcd_network_known_peers{job="martlet"} - on (instance, Local, Remote) etcd_network_active_peers{job="martlet"} > 0
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }} does not reach {{ $labels.Remote }}"
- name: martlet-disk
  rules:
  - alert: MartletDiskStalled
    expr: martlet_log_stalled{job="martlet"} + martlet_store_stalled{job="martlet"} > 0
    labels:
      severity: warning
    annotations:
      summary: "the disk of {{ $labels.instance }} does not respond: do not count on this member for a majority"
  - alert: MartletSlowSync
    expr: histogram_quantile(0.99, sum by (instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="martlet"}[5m]))) > 0.1
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }}: one sync of the log in a hundred takes {{ $value }} s"
  - alert: MartletSlowCommit
    expr: histogram_quantile(0.99, sum by (instance, le) (rate(etcd_disk_backend_commit_duration_seconds_bucket{job="martlet"}[5m]))) > 1
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }}: one commit of the store in a hundred takes {{ $value }} s"
  - alert: MartletDiskFull
    expr: max by (instance) (martlet_store_disk_full{job="martlet"}) == 1 or max by (instance) (martlet_wal_disk_full{job="martlet"}) == 1
    labels:
      severity: critical
    annotations:
      summary: "the disk of {{ $labels.instance }} is full, and writes are refused"
  - alert: MartletQuotaNear
    expr: martlet_live_bytes{job="martlet"} / (etcd_server_quota_backend_bytes{job="martlet"} > 0) > 0.85
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }}: keys and history fill {{ $value | humanizePercentage }} of the quota"
  - alert: MartletPersistingBehind
    # Writes are refused at 64 MiB.
    expr: martlet_mvcc_unpersisted_bytes{job="martlet"} > 48 * 1024 * 1024
    for: 2m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }}: {{ $value | humanize1024 }}B wait for the store's disk"
- name: martlet-load
  rules:
  - record: instance:martlet_writes:rate5m
    expr: rate(etcd_mvcc_put_total{job="martlet"}[5m]) + rate(etcd_mvcc_delete_total{job="martlet"}[5m]) + rate(etcd_mvcc_txn_total{job="martlet"}[5m])
  - record: instance:martlet_reads:rate5m
    expr: rate(etcd_mvcc_range_total{job="martlet"}[5m])
  - alert: MartletProposalsFail
    expr: rate(etcd_server_proposals_failed_total{job="martlet"}[15m]) > 0.1
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }}: {{ $value }} proposals fail per second"
  - alert: MartletProposalsPending
    expr: etcd_server_proposals_pending{job="martlet"} > 5000
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }}: {{ $value }} entries wait to be applied"
  - alert: MartletSlowWatchers
    expr: etcd_debugging_mvcc_slow_watcher_total{job="martlet"} > 0
    for: 15m
    labels:
      severity: info
    annotations:
      summary: "{{ $labels.instance }}: {{ $value }} watchers lag"
  - alert: MartletCallsFail
    expr: sum by (instance, grpc_method) (rate(grpc_server_handled_total{job="martlet",grpc_code=~"Unknown|Internal|Unavailable|DataLoss|DeadlineExceeded|ResourceExhausted"}[5m])) / sum by (instance, grpc_method) (rate(grpc_server_handled_total{job="martlet"}[5m])) > 0.05
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }}: {{ $value | humanizePercentage }} of the calls of {{ $labels.grpc_method }} fail"
  - alert: MartletBackupIsLate
    expr: time() - martlet_backup_last_success_timestamp_seconds{job="martlet"} > 2 * (martlet_backup_interval_seconds{job="martlet"} > 0)
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }} has made no backup for two intervals; its log has the reason"
  - alert: MartletBackupLags
    expr: martlet_backup_lag_seconds{job="martlet"} > 3 * martlet_backup_changes_interval_seconds{job="martlet"} + 10
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The continuous backup of {{ $labels.instance }} is {{ $value | humanizeDuration }} behind; its log has the reason"
  - alert: MartletClientCertificateEnds
    expr: martlet_client_certificate_end_timestamp_seconds{job="martlet"} - time() < 30 * 86400
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "The certificate of the client {{ $labels.name }} ends within 30 days; martletctl doctor has the remedy"
  - alert: MartletFileDescriptors
    expr: process_open_fds{job="martlet"} / process_max_fds{job="martlet"} > 0.8
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.instance }} has used {{ $value | humanizePercentage }} of its file descriptors"
