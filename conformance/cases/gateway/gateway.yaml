# The JSON gateway. Source: https://etcd.io/docs/v3.6/dev-guide/api_grpc_gateway/.
area: gateway
level: "3.4"
cases:
  - name: put-and-range
    doc: POST /v3/kv/put and /v3/kv/range use base64 for keys and values [dev-guide/api_grpc_gateway]
    steps:
      - {http: POST /v3/kv/put, body: {key: foo, value: bar}, status: 200, json: {header: {revision: {$match: '^[0-9]+$'}}}}
      - {http: POST /v3/kv/range, body: {key: foo}, status: 200, json: {kvs: [{key: foo, value: bar, version: "1"}], count: "1"}}
      - {http: POST /v3/kv/deleterange, body: {key: foo}, status: 200, json: {deleted: "1"}}

  - name: error
    doc: Errors are JSON with the gRPC code and the text, and have the matching HTTP status [dev-guide/api_grpc_gateway]
    rows:
      - {row: argument, path: /v3/kv/range, body: {}, status: 400, code: 3, text: "etcdserver: key is not provided"}
      - {row: not-found, path: /v3/lease/revoke, body: {ID: 7777777}, status: 404, code: 5, text: "etcdserver: requested lease not found"}
      - {row: range, needs: private, path: /v3/kv/compaction, body: {revision: 1000000000}, status: 400, code: 11, text: "etcdserver: mvcc: required revision is a future revision"}
      - {row: unknown, path: /v3/election/leader, body: {name: a}, status: 500, code: 2, text: "election: no leader"}
    steps:
      - {http: "POST ${path}", body: $body, status: $status, json: {code: $code, message: $text}}

  - name: transaction
    doc: A transaction with its choices, in both spellings of the names [protobuf, JSON mapping]
    steps:
      - http: POST /v3/kv/txn
        body:
          compare: [{key: a, target: VERSION, result: EQUAL, version: "0"}]
          success: [{request_put: {key: a, value: "1"}}, {requestRange: {key: a}}]
        status: 200
        json: {succeeded: true, responses: [{response_put: {header: {}}}, {response_range: {kvs: [{key: a, value: "1"}], count: "1"}}]}

  - name: numbers
    doc: 64-bit integers are read as numbers and as text, and written as text [protobuf, JSON mapping]
    rows: [{row: number, id: 9007199254740995}, {row: text, id: "9007199254740995"}]
    steps:
      - {http: POST /v3/lease/grant, body: {TTL: 60, ID: $id}, status: 200, json: {ID: "9007199254740995", TTL: "60"}}
      - {http: POST /v3/lease/revoke, body: {ID: $id}, status: 200}

  - name: stream
    doc: Each response of a stream is a line with a result [dev-guide/api_grpc_gateway]
    steps:
      - {http: POST /v3/lease/keepalive, body: {ID: 7777777}, status: 200, json: {result: {ID: "7777777"}}}

  - name: lock
    doc: Locks are served as JSON, too [v3lock.proto, Lock.Lock]
    steps:
      - {http: POST /v3/lock/lock, body: {name: a}, status: 200, json: {key: {$contains: /a/}}, save: {key: key}}
      - {http: POST /v3/lock/unlock, body: {key: $key}, status: 200, json: {header: {revision: {$match: '^[0-9]+$'}}}}

  - name: unknown-path
    doc: A path that no method has is not found [grpc-gateway, ServeMux]
    rows: [{row: method, path: /v3/kv/nothing}, {row: old-version, path: /v3alpha/kv/range}]
    steps:
      - {http: "POST ${path}", body: {}, status: 404}

  - name: only-post
    doc: Other methods than POST are refused [grpc-gateway, ServeMux]
    steps:
      - {http: GET /v3/kv/range, status: {$in: [405, 501]}}

  - name: range-options
    doc: Enumerations are read by name and by number, fields in both spellings, and null as the default [protobuf, JSON mapping]
    rows:
      - {row: enum-name, with: {sort_order: DESCEND}, json: {kvs: [{key: b}, {key: a}]}}
      - {row: enum-number, with: {sort_order: 2}, json: {kvs: [{key: b}, {key: a}]}}
      - {row: camel-case, with: {keysOnly: true}, json: {kvs: [{key: a, value: null}, {key: b, value: null}]}}
      - {row: limit, with: {limit: "1"}, json: {kvs: [{key: a}], more: true, count: "2"}}
      - {row: count, with: {count_only: true}, json: {kvs: null, count: "2"}}
      - {row: old-revision, with: {revision: $first}, json: {kvs: [{key: a}]}}
      - {row: null-field, with: {limit: null}, json: {kvs: [{key: a}, {key: b}]}}
      - {row: unknown-field, with: {nothing: {deep: [1, 2]}}, json: {kvs: [{key: a}, {key: b}]}}
    steps:
      - {put: {a: "1"}, save: {first: header.revision}}
      - {put: {b: "2"}}
      - {http: POST /v3/kv/range, body: {key: a, range_end: z, $with: $with}, status: 200, json: $json}

  - name: defaults-left-out
    doc: A response has no fields with default values [protobuf, JSON mapping]
    steps:
      - http: POST /v3/kv/range
        body: {key: a}
        headers: {content-type: application/json}
        text: {$match: '^\{"header": ?\{[^}]*\}\}\s*$'}

  - name: malformed
    doc: A body that is not a request is an invalid argument [grpc-gateway, runtime.JSONPb]
    rows:
      - {row: cut-off, text: '{"key": "YQ=="'}
      - {row: list, text: '[1]'}
      - {row: base64, text: '{"key": "!!"}'}
      - {row: number-as-bytes, text: '{"key": 5}'}
      - {row: word-as-number, text: '{"key": "YQ==", "limit": "many"}'}
      - {row: overflow, text: '{"key": "YQ==", "limit": "9223372036854775808"}'}
      - {row: fraction, text: '{"key": "YQ==", "limit": 1.5}'}
    steps:
      - {http: POST /v3/kv/range, body: {$raw: $text}, status: 400, json: {code: 3}}

  - name: any-bytes
    doc: Keys and values that are not text are the same over JSON and gRPC [dev-guide/api_grpc_gateway]
    steps:
      - {http: POST /v3/kv/put, body: {key: {$hex: "00fffe"}, value: {$hex: "fbff00"}}, status: 200}
      - {call: KV/Range, request: {key: {$hex: "00fffe"}}, response: {kvs: [{value: {$hex: "fbff00"}}]}}

  - name: large-value
    doc: A value of many network packets is written and read [dev-guide/api_grpc_gateway]
    steps:
      - {http: POST /v3/kv/put, body: {key: a, value: {$repeat: x, $count: 200000}}, status: 200}
      - {http: POST /v3/kv/range, body: {key: a}, json: {kvs: [{value: {$bytes: 200000}}]}}

  - name: beta-prefix
    doc: The paths under /v3beta are those under /v3 [dev-guide/api_grpc_gateway]
    steps:
      - {put: {a: "1"}}
      - {http: POST /v3beta/kv/put, body: {key: a, value: "2", prev_kv: true}, json: {prev_kv: {value: "1"}}}

  - name: leases
    doc: Three methods of leases have a second path under /v3/kv [rpc.proto, service Lease]
    rows: [{row: lease, path: /v3/lease}, {row: kv, path: /v3/kv/lease}]
    steps:
      - {grant: lease, ttl: 600}
      - {http: POST /v3/kv/put, body: {key: a, lease: $lease}, status: 200}
      - {http: "POST ${path}/timetolive", body: {ID: $lease, keys: true}, json: {grantedTTL: "600", keys: [a]}}
      - {http: "POST ${path}/leases", body: {}, text: {$contains: "${lease}"}}
      - {http: "POST ${path}/revoke", body: {ID: $lease}, status: 200}
      - {call: KV/Range, request: {key: a}, response: {count: 0}}

  - name: cluster
    doc: An empty body is the empty request, and field names keep their case [rpc.proto]
    rows:
      - {row: members, path: cluster/member/list, field: '"peerURLs"'}
      - {row: status, path: maintenance/status, field: '"raftIndex"'}
    steps:
      - {http: "POST /v3/${path}", body: {$raw: ""}, status: 200, text: {$contains: $field}}

  - name: election
    doc: An election runs over JSON from the campaign to the resignation [v3election.proto]
    steps:
      - {grant: lease, ttl: 600}
      - {http: POST /v3/election/campaign, body: {name: a, lease: $lease, value: one}, status: 200, save: {key: leader.key, rev: leader.rev}}
      - {http: POST /v3/election/proclaim, body: {leader: {name: a, key: $key, rev: $rev, lease: $lease}, value: two}, status: 200}
      - {http: POST /v3/election/leader, body: {name: a}, json: {kv: {key: $key, value: two}}}
      - {http: POST /v3/election/resign, body: {leader: {name: a, key: $key, rev: $rev, lease: $lease}}, status: 200}
      - {call: KV/Range, request: {key: $key}, response: {count: 0}}

  - name: tokens
    doc: The header Authorization carries the token; refusals have the HTTP status of their code [dev-guide/api_grpc_gateway]
    level: "3.5"
    needs: fresh
    flags: [--bcrypt-cost=4]
    steps:
      - {http: POST /v3/auth/user/add, body: {name: root, password: pw}, status: 200}
      - {http: POST /v3/auth/user/grant, body: {user: root, role: root}, status: 200}
      - {http: POST /v3/auth/user/add, body: {name: u, password: pw}, status: 200}
      - {http: POST /v3/auth/role/add, body: {name: r}, status: 200}
      - {http: POST /v3/auth/role/grant, body: {name: r, perm: {permType: WRITE, key: a}}, status: 200}
      - {http: POST /v3/auth/user/grant, body: {user: u, role: r}, status: 200}
      - {http: POST /v3/auth/enable, body: {}, status: 200}
      - {http: POST /v3/auth/authenticate, body: {name: u, password: pw}, save: {u: token}}
      - {http: POST /v3/kv/put, body: {key: a}, metadata: {Authorization: $u}, status: 200}
      - {http: POST /v3/kv/put, body: {key: b}, metadata: {Authorization: $u}, status: 403, json: {code: 7}}
      - {http: POST /v3/kv/put, body: {key: a}, metadata: {Authorization: wrong.1}, status: 401, json: {code: 16}}
      - {http: POST /v3/kv/put, body: {key: a}, status: 400, json: {message: "etcdserver: user name is empty"}}

  - name: cors
    doc: Only the origins of --cors are allowed [op-guide/configuration]
    needs: fresh
    flags: ["--cors=http://a.example:81"]
    steps:
      - {http: OPTIONS /v3/kv/put, metadata: {Origin: "http://a.example:81"}, status: 200, headers: {access-control-allow-origin: "http://a.example:81"}}
      - {http: OPTIONS /v3/kv/put, metadata: {Origin: "http://b.example:81"}, headers: {access-control-allow-origin: null}}

  - name: switched-off
    doc: With --enable-grpc-gateway=false only gRPC serves the API [op-guide/configuration]
    needs: fresh
    flags: [--enable-grpc-gateway=false]
    steps:
      - {http: POST /v3/kv/put, body: {key: a}, status: 404}
      - {call: KV/Range, request: {key: a}, response: {count: 0}}

  - name: host-whitelist
    doc: Without TLS, a request for a host outside --host-whitelist is refused [op-guide/security, Host Whitelist]
    needs: fresh
    flags: [--host-whitelist=a.example]
    steps:
      - {http: POST /v3/kv/put, body: {key: a}, status: 421}
      - {call: KV/Range, request: {key: a}, response: {count: 0}}

  - name: comparisons
    doc: Each target of a comparison has its own field; a failed transaction has no field succeeded [rpc.proto, Compare]
    rows:
      - {row: value, holds: {target: VALUE, value: one}, fails: {target: VALUE, value: two}}
      - {row: create, holds: {target: CREATE, createRevision: $rev}, fails: {target: CREATE, createRevision: 0}}
      - {row: mod, holds: {target: MOD, result: LESS, mod_revision: $rev+1}, fails: {target: MOD, result: LESS, mod_revision: $rev}}
      - {row: lease, holds: {target: LEASE, lease: $lease}, fails: {target: LEASE, result: NOT_EQUAL, lease: $lease}}
    steps:
      - {grant: lease, ttl: 600}
      - {put: {a: one}, lease: $lease, save: {rev: header.revision}}
      - {http: POST /v3/kv/txn, body: {compare: [{key: a, $with: $holds}]}, status: 200, json: {succeeded: true}}
      - {http: POST /v3/kv/txn, body: {compare: [{key: a, $with: $fails}]}, status: 200, json: {succeeded: null}}

  - name: nested-transaction
    doc: A transaction within a transaction has a response of the same shape [rpc.proto, RequestOp]
    steps:
      - {put: {a: one}}
      - http: POST /v3/kv/txn
        body: {success: [{request_txn: {success: [{request_delete_range: {key: a, prev_kv: true}}]}}]}
        json: {responses: [{response_txn: {responses: [{response_delete_range: {prev_kvs: [{value: one}]}}]}}]}

  - name: keep-alive
    doc: A keep-alive renews the lease and responds with its full TTL [rpc.proto, LeaseKeepAliveResponse]
    steps:
      - {grant: lease, ttl: 600}
      - {http: POST /v3/lease/keepalive, body: {ID: $lease}, status: 200, json: {result: {TTL: "600"}}}

  - name: lease-that-is-gone
    doc: A negative number is text too [rpc.proto, LeaseTimeToLiveResponse]
    steps:
      - {http: POST /v3/lease/timetolive, body: {ID: 7777777}, status: 200, text: {$match: '"TTL": ?"-1"'}}
