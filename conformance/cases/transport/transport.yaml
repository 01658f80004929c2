# gRPC as clients use it. Source: https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md; [etcd clientv3].
area: transport
level: "3.4"
cases:
  - name: metadata
    doc: The server accepts the headers of etcd's client and ignores unknown ones [etcd clientv3]
    rows:
      - {row: require-leader, headers: {hasleader: "true"}}
      - {row: api-version, headers: {client-api-version: "3.6"}}
      - {row: unknown, headers: {x-something: anything, x-else: "1"}}
      - {row: long, headers: {x-long: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx}}
      - {row: binary, headers: {x-bytes-bin: AAECAw}}
    steps:
      - {call: KV/Put, request: {key: a, value: "1"}}
      - {call: KV/Range, request: {key: a}, metadata: $headers, response: {count: 1}}

  - name: metadata-on-watch
    doc: A watch that requires a leader stays open while there is a leader [clientv3.WithRequireLeader]
    steps:
      - {watch: w, create: {key: a}, metadata: {hasleader: "true"}}
      - put: {a: "1"}
      - {events: w, list: [{kv: {value: "1"}}]}

  - name: deadline-not-reached
    doc: A call with a deadline gets a response within it [gRPC deadlines]
    steps:
      - {call: KV/Put, request: {key: a}, timeout: 10000, response: {header: {revision: {$gt: 1}}}}
