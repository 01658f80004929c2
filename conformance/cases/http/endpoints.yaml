# HTTP endpoints on the client port. Source: https://etcd.io/docs/v3.6/op-guide/monitoring/.
area: http
level: "3.4"
cases:
  - name: health
    doc: GET /health of a healthy server is 200 with health "true" [op-guide/monitoring, "Health Check"]
    steps:
      - {http: GET /health, status: 200, json: {health: "true"}}

  - name: health-reason
    doc: Since 3.5 /health also has a reason, which is empty when the server is healthy [op-guide/monitoring]
    level: "3.5"
    steps:
      - {http: GET /health, status: 200, json: {health: "true", reason: ""}}

  - name: health-serializable
    doc: GET /health?serializable=true needs no leader [op-guide/monitoring]
    level: "3.5"
    steps:
      - {http: GET /health?serializable=true, status: 200, json: {health: "true"}}

  - name: health-with-alarm
    doc: With an alarm GET /health is 503 with health "false"; exclude=NOSPACE ignores that alarm [etcd etcdhttp, checkAlarms]
    level: "3.5"
    needs: private
    steps:
      - {call: Maintenance/Status, save: {member: header.member_id}}
      - {call: Maintenance/Alarm, request: {action: ACTIVATE, memberID: $member, alarm: NOSPACE}}
      - {http: GET /health, status: 503, json: {health: "false", reason: {$contains: NOSPACE}}}
      - {http: GET /health?exclude=NOSPACE, status: 200, json: {health: "true"}}
      - {call: Maintenance/Alarm, request: {action: DEACTIVATE, memberID: $member, alarm: NOSPACE}}
      - {http: GET /health, status: 200, json: {health: "true"}}

  - name: health-method
    doc: Only GET is allowed on /health [etcd etcdhttp, NewHealthHandler]
    steps:
      - {http: POST /health, status: 405}

  - name: options
    doc: OPTIONS gets a response on every path, as load balancers ask it [HAProxy, "option httpchk"; etcd embed, corsHandler]
    rows: [{row: root, path: /}, {row: health, path: /health}, {row: unknown, path: /no/such/path}]
    steps:
      - {http: "OPTIONS ${path}", status: 200}

  - name: livez
    doc: GET /livez is 200 "ok" while the process serves [op-guide/monitoring, since 3.5.11 and 3.6]
    level: "3.6"
    rows: [{row: all, path: /livez}, {row: serializable-read, path: /livez/serializable_read}]
    steps:
      - {http: "GET ${path}", status: 200, text: {$contains: ok}}

  - name: readyz
    doc: GET /readyz is 200 "ok" while the member can serve clients, as a whole and check by check [op-guide/monitoring, since 3.6]
    level: "3.6"
    rows:
      - {row: all, path: /readyz}
      - {row: data-corruption, path: /readyz/data_corruption}
      - {row: serializable-read, path: /readyz/serializable_read}
      - {row: linearizable-read, path: /readyz/linearizable_read}
    steps:
      - {http: "GET ${path}", status: 200, text: {$contains: ok}}

  - name: probes-verbose
    doc: /livez?verbose and /readyz?verbose list the checks [op-guide/monitoring]
    level: "3.6"
    rows: [{row: livez, path: /livez?verbose}, {row: readyz, path: /readyz?verbose}]
    steps:
      - {http: "GET ${path}", status: 200, text: {$contains: "[+]serializable_read ok"}}

  - name: probes-exclude
    doc: exclude=NAME leaves out a check of /livez and /readyz [op-guide/monitoring]
    level: "3.6"
    steps:
      - {http: GET /readyz?verbose&exclude=linearizable_read, status: 200, text: {$contains: "serializable_read ok"}}

  - name: livez-passes-over-nospace
    doc: A server with a full store is alive and ready, so that it is not restarted [etcd#14497; 3.6 /livez, /readyz]
    level: "3.6"
    needs: private
    steps:
      - {call: Maintenance/Status, save: {member: header.member_id}}
      - {call: Maintenance/Alarm, request: {action: ACTIVATE, memberID: $member, alarm: NOSPACE}}
      - {http: GET /livez, status: 200}
      - {http: GET /readyz, status: 200}
      - {call: Maintenance/Alarm, request: {action: DEACTIVATE, memberID: $member, alarm: NOSPACE}}

  - name: version
    doc: GET /version names server and cluster version [https://etcd.io/docs/v3.6/; kubeadm preflight]
    steps:
      - http: GET /version
        status: 200
        json: {etcdserver: {$match: '^3\.[0-9]+\.[0-9]+$'}, etcdcluster: {$match: '^3\.[0-9]+\.0$'}}

  - name: version-of-36
    doc: Since 3.6 /version also names the storage version [etcd version.Versions]
    level: "3.6"
    steps:
      - {http: GET /version, status: 200, json: {storage: {$match: '^3\.[0-9]+\.0$'}}}

  - name: version-agrees-with-status
    doc: /version and Status report the same version [rpc.proto, StatusResponse.version]
    steps:
      - {call: Maintenance/Status, save: {version: version}}
      - {http: GET /version, status: 200, json: {etcdserver: $version}}

  - name: metrics
    doc: GET /metrics is Prometheus text with the metrics that dashboards and alerts use [op-guide/monitoring; etcd mixin]
    rows:
      - {row: has-leader, metric: etcd_server_has_leader 1}
      - {row: leader-changes, metric: etcd_server_leader_changes_seen_total}
      - {row: committed, metric: etcd_server_proposals_committed_total}
      - {row: applied, metric: etcd_server_proposals_applied_total}
      - {row: pending, metric: etcd_server_proposals_pending}
      - {row: failed, metric: etcd_server_proposals_failed_total}
      - {row: fsync, metric: 'etcd_disk_wal_fsync_duration_seconds_bucket{le="0.001"}'}
      - {row: commit, metric: 'etcd_disk_backend_commit_duration_seconds_bucket{le="8.192"}'}
      - {row: db-size, metric: etcd_mvcc_db_total_size_in_bytes}
      - {row: db-size-in-use, metric: etcd_mvcc_db_total_size_in_use_in_bytes}
      - {row: quota, metric: etcd_server_quota_backend_bytes}
      - {row: received, metric: etcd_network_client_grpc_received_bytes_total}
      - {row: sent, metric: etcd_network_client_grpc_sent_bytes_total}
      - {row: grpc-started, metric: 'grpc_server_started_total{grpc_method="Range"'}
      - {row: grpc-handled, metric: 'grpc_server_handled_total{grpc_code="OK",grpc_method="Range"'}
      - {row: cluster-version, metric: 'etcd_cluster_version{cluster_version="3.'}
      - {row: server-version, metric: 'etcd_server_version{server_version="3.'}
      - {row: resident-memory, metric: process_resident_memory_bytes}
      - {row: cpu, metric: process_cpu_seconds_total}
      - {row: open-files, metric: process_open_fds}
      - {row: type, metric: '# TYPE etcd_server_has_leader gauge'}
    steps:
      - {call: KV/Range, request: {key: a}}
      - {http: GET /metrics, status: 200, headers: {content-type: {$startsWith: text/plain}}, text: {$contains: $metric}}

  - name: not-found
    doc: An unknown path is 404 [HTTP]
    steps:
      - {http: GET /no/such/path, status: 404}
