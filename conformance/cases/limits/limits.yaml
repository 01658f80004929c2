# Limits. Source: https://etcd.io/docs/v3.6/dev-guide/limit/, https://etcd.io/docs/v3.6/op-guide/configuration/.
area: limits
level: "3.4"
cases:
  - name: request-bytes
    doc: A request may have 1.5 MiB as a log entry; larger ones are refused with INVALID_ARGUMENT [--max-request-bytes]
    rows: [{row: 1-MiB, size: 1048576}, {row: 1572000, size: 1572000}, {row: 1572700, size: 1572700}]
    steps:
      - {call: KV/Put, request: {key: a, value: {$repeat: x, $count: $size}}, response: {header: {revision: {$gt: 1}}}}

  - name: request-bytes-above
    doc: A request above 1.5 MiB is refused with etcd's text [rpctypes ErrGRPCRequestTooLarge]
    rows: [{row: 1572864, size: 1572864}, {row: 1600000, size: 1600000}, {row: 2000000, size: 2000000}]
    steps:
      - call: KV/Put
        request: {key: a, value: {$repeat: x, $count: $size}}
        error: {code: INVALID_ARGUMENT, message: "etcdserver: request is too large"}
      - {call: KV/Range, request: {key: a}, response: {count: 0}}

  - name: message-bytes
    doc: gRPC refuses a message above the limit plus 512 KiB with RESOURCE_EXHAUSTED [etcd grpcOverheadBytes]
    rows: [{row: 2200000, size: 2200000}, {row: 6000000, size: 6000000}]
    steps:
      - call: KV/Put
        request: {key: a, value: {$repeat: x, $count: $size}}
        error: {code: RESOURCE_EXHAUSTED, message: {$startsWith: "grpc: received message larger than max ("}}

  - name: txn-bytes
    doc: The limit applies to a transaction as a whole [--max-request-bytes]
    steps:
      - call: KV/Txn
        request: {success: {$times: 4, $of: {request_put: {key: "k${n}", value: {$repeat: x, $count: 400000}}}}}
        error: {code: INVALID_ARGUMENT, message: "etcdserver: request is too large"}
      - {call: KV/Range, request: {key: k, range_end: l}, response: {count: 0}}

  - name: request-bytes-flag
    doc: --max-request-bytes sets the limit for requests [op-guide/configuration]
    flags: [--max-request-bytes=10000]
    steps:
      - {call: KV/Put, request: {key: a, value: {$repeat: x, $count: 9000}}}
      - {call: KV/Put, request: {key: a, value: {$repeat: x, $count: 11000}}, error: {code: INVALID_ARGUMENT, message: "etcdserver: request is too large"}}

  - name: txn-operations-flag
    doc: --max-txn-ops sets the limit for operations [op-guide/configuration]
    flags: [--max-txn-ops=5]
    steps:
      - {call: KV/Txn, request: {success: {$times: 5, $of: {request_put: {key: "k${n}"}}}}, response: {succeeded: true}}
      - {call: KV/Txn, request: {success: {$times: 6, $of: {request_put: {key: "k${n}"}}}}, error: {code: INVALID_ARGUMENT, message: "etcdserver: too many operations in txn request"}}

  - name: lease-ttl
    doc: The largest TTL is 9,000,000,000 seconds [lease.MaxLeaseTTL]
    steps:
      - {call: Lease/LeaseGrant, request: {TTL: 9000000000}, response: {TTL: 9000000000}}

  - name: large-answer
    doc: The server does not limit the size of a response, here 20 MB [etcd maxSendBytes]
    timeout: 120
    steps:
      - {repeat: 20, steps: [{call: KV/Put, request: {key: "k${i}", value: {$repeat: x, $count: 1000000}}}]}
      - {call: KV/Range, request: {key: k, range_end: l}, response: {count: 20, kvs: {$count: 20, $each: {value: {$bytes: 1000000}}}}}

  - name: many-watches-on-a-stream
    doc: A stream carries hundreds of watches [https://etcd.io/docs/v3.6/learning/api/#watch-streams]
    steps:
      - {repeat: 300, steps: [{watch: w, create: {key: "k${i}"}, response: {watch_id: $i}}]}
      - put: {k299: "1"}
      - {expect: w, response: {watch_id: 299, events: [{kv: {key: k299}}]}}
