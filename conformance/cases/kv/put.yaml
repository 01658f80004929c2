# Puts. Sources: [rpc.proto] = the comments of etcd's api/etcdserverpb/rpc.proto and api/mvccpb/kv.proto, which
# https://etcd.io/docs/v3.6/dev-guide/api_reference_v3/ prints; [data model] = https://etcd.io/docs/v3.6/learning/data_model/.
area: kv
level: "3.4"
cases:
  - name: put-creates
    doc: A put makes a key with version 1 whose create and mod revisions are the response's revision [rpc.proto, KeyValue]
    steps:
      - call: KV/Put
        request: {key: a, value: "1"}
        response: {header: {revision: {$gt: 1}}, prev_kv: null}
        save: {rev: header.revision}
      - call: KV/Range
        request: {key: a}
        response:
          header: {revision: $rev}
          kvs: [{key: a, value: "1", create_revision: $rev, mod_revision: $rev, version: 1, lease: 0}]
          count: 1
          more: null

  - name: put-changes
    doc: A further put keeps the create revision, sets the mod revision and adds one to the version [rpc.proto, KeyValue]
    steps:
      - {put: {a: "1"}, save: {r1: header.revision}}
      - {put: {a: "2"}, save: {r2: header.revision}}
      - call: KV/Range
        request: {key: a}
        response: {kvs: [{key: a, value: "2", create_revision: $r1, mod_revision: $r2, version: 2}], count: 1}

  - name: put-adds-one-revision
    doc: Each put generates one revision; revisions of consecutive writes differ by one [rpc.proto, KV.Put; data model]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - {call: KV/Put, request: {key: b}, response: {header: {revision: $rev+1}}}
      - {call: KV/Put, request: {key: a}, response: {header: {revision: $rev+2}}}

  - name: put-same-value
    doc: A put of the same value again is a write like any other [rpc.proto, KV.Put "increments the revision"]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - {call: KV/Put, request: {key: a, value: "1"}, response: {header: {revision: $rev+1}}}
      - {call: KV/Range, request: {key: a}, response: {kvs: [{version: 2, create_revision: $rev, mod_revision: $rev+1}]}}

  - name: put-prev-kv
    doc: With prev_kv the response has the pair as it was before the put [rpc.proto, PutRequest.prev_kv]
    steps:
      - {put: {a: "1"}, save: {r1: header.revision}}
      - {put: {a: "2"}, save: {r2: header.revision}}
      - call: KV/Put
        request: {key: a, value: "3", prev_kv: true}
        response:
          header: {revision: $r2+1}
          prev_kv: {key: a, value: "2", create_revision: $r1, mod_revision: $r2, version: 2}

  - name: put-prev-kv-of-new-key
    doc: With prev_kv the response to the creation of a key has no pair [rpc.proto, PutResponse.prev_kv]
    steps:
      - {call: KV/Put, request: {key: a, value: "1", prev_kv: true}, response: {prev_kv: null}}

  - name: put-prev-kv-not-asked
    doc: Without prev_kv the response has no pair [rpc.proto, PutResponse.prev_kv]
    steps:
      - {put: {a: "1"}}
      - {call: KV/Put, request: {key: a, value: "2"}, response: {prev_kv: null}}

  - name: put-prev-kv-of-deleted-key
    doc: A put after a delete has no previous pair and starts at version 1 [data model, "generation"]
    steps:
      - put: {a: ["1", "2"]}
      - {delete: a, save: {rev: header.revision}}
      - {call: KV/Put, request: {key: a, value: "3", prev_kv: true}, response: {header: {revision: $rev+1}, prev_kv: null}}
      - call: KV/Range
        request: {key: a}
        response: {kvs: [{version: 1, create_revision: $rev+1, mod_revision: $rev+1, value: "3"}]}

  - name: put-value
    doc: A value may be any bytes, also empty [rpc.proto, PutRequest.value]
    rows:
      - {row: empty, made: ""}
      - {row: zeros, made: "\0\0\0"}
      - {row: newline, made: "a\nb\r\n"}
      - {row: unicode, made: "zażółć 世界 🦅"}
      - {row: number, made: 17}
    steps:
      - {call: KV/Put, request: {key: a, value: $made}}
      - {call: KV/Range, request: {key: a}, response: {kvs: [{key: a, value: $made, version: 1}], count: 1}}

  - name: put-value-bytes
    doc: Values that are not text are returned unchanged [rpc.proto, PutRequest.value is bytes]
    rows:
      - {row: ff, digits: "ff"}
      - {row: all-high, digits: "80818283fefdfcff"}
      - {row: protobuf-like, digits: "0a036b387300"}
      - {row: kubernetes-magic, digits: "6b387300"}
    steps:
      - {call: KV/Put, request: {key: a, value: {$hex: $digits}}}
      - {call: KV/Range, request: {key: a}, response: {kvs: [{value: {$hex: $digits}}]}}

  - name: put-key
    doc: A key may be any bytes, and different bytes are different keys [rpc.proto, PutRequest.key is bytes]
    rows:
      - {row: zero-byte, digits: "00"}
      - {row: zero-bytes, digits: "0000"}
      - {row: high, digits: "ff"}
      - {row: high-high, digits: "ffff"}
      - {row: slash, digits: "2f2f"}
      - {row: newline, digits: "0a"}
      - {row: invalid-utf8, digits: "c328"}
    steps:
      - {call: KV/Put, request: {key: {$hex: $digits}, value: x}, save: {rev: header.revision}}
      - call: KV/Range
        request: {key: {$hex: $digits}}
        response: {kvs: [{key: {$hex: $digits}, value: x, mod_revision: $rev}], count: 1}
      - {call: KV/DeleteRange, request: {key: {$hex: $digits}}, response: {deleted: 1}}

  - name: put-long-key
    doc: Only the limit for requests limits the size of a key [rpc.proto]
    rows: [{row: 256, size: 256}, {row: 4096, size: 4096}, {row: 65536, size: 65536}, {row: 700000, size: 700000}]
    steps:
      - {call: KV/Put, request: {key: {$repeat: k, $count: $size}, value: x}}
      - {call: KV/Range, request: {key: {$repeat: k, $count: $size}}, response: {kvs: [{value: x, version: 1}], count: 1}}

  - name: put-long-value
    doc: Only the limit for requests limits the size of a value [rpc.proto]
    rows: [{row: 4096, size: 4096}, {row: 65535, size: 65535}, {row: 65536, size: 65536}, {row: 1048576, size: 1048576}]
    steps:
      - {call: KV/Put, request: {key: a, value: {$repeat: v, $count: $size}}}
      - {call: KV/Range, request: {key: a}, response: {kvs: [{value: {$repeat: v, $count: $size}}]}}

  - name: put-ignore-value
    doc: With ignore_value the key keeps its value, and gets a new mod revision and version [rpc.proto, PutRequest.ignore_value]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - {call: KV/Put, request: {key: a, ignore_value: true}, response: {header: {revision: $rev+1}}}
      - call: KV/Range
        request: {key: a}
        response: {kvs: [{value: "1", version: 2, create_revision: $rev, mod_revision: $rev+1}]}

  - name: put-ignore-value-changes-lease
    doc: With ignore_value the lease is still set [rpc.proto, PutRequest.ignore_value]
    steps:
      - put: {a: "1"}
      - {grant: lease, ttl: 60}
      - {call: KV/Put, request: {key: a, ignore_value: true, lease: $lease}}
      - {call: KV/Range, request: {key: a}, response: {kvs: [{value: "1", lease: $lease}]}}

  - name: put-ignore-lease
    doc: With ignore_lease the key keeps its lease [rpc.proto, PutRequest.ignore_lease]
    steps:
      - {grant: lease, ttl: 60}
      - {put: {a: "1"}, lease: $lease}
      - {call: KV/Put, request: {key: a, value: "2", ignore_lease: true}}
      - {call: KV/Range, request: {key: a}, response: {kvs: [{value: "2", lease: $lease, version: 2}]}}

  - name: put-without-lease-detaches
    doc: A put without a lease detaches the key from its lease, "a lease value of 0 indicates no lease" [rpc.proto, PutRequest.lease]
    steps:
      - {grant: lease, ttl: 60}
      - {put: {a: "1"}, lease: $lease}
      - put: {a: "2"}
      - {call: KV/Range, request: {key: a}, response: {kvs: [{value: "2", lease: 0}]}}
      - {call: Lease/LeaseTimeToLive, request: {ID: $lease, keys: true}, response: {keys: null}}

  - name: put-ignore-both
    doc: With ignore_value and ignore_lease only the mod revision and version of the key change [rpc.proto, PutRequest]
    steps:
      - {grant: lease, ttl: 60}
      - {put: {a: "1"}, lease: $lease, save: {rev: header.revision}}
      - {call: KV/Put, request: {key: a, ignore_value: true, ignore_lease: true}}
      - {call: KV/Range, request: {key: a}, response: {kvs: [{value: "1", lease: $lease, version: 2, mod_revision: $rev+1}]}}

  - name: put-failed-changes-nothing
    doc: A refused put generates no revision and changes no key [api_guarantees, atomicity]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - {call: KV/Put, request: {key: a, value: "2", lease: 7777777}, error: {code: NOT_FOUND}}
      - {call: KV/Put, request: {key: b, ignore_value: true}, error: {code: INVALID_ARGUMENT}}
      - {call: KV/Range, request: {key: a}, response: {header: {revision: $rev}, kvs: [{value: "1", version: 1}]}}
      - {call: KV/Range, request: {key: b}, response: {count: 0}}

  - name: put-header
    doc: Every response names cluster, member, revision and term [rpc.proto, ResponseHeader]
    steps:
      - call: KV/Put
        request: {key: a}
        response: {header: {cluster_id: {$gt: 0}, member_id: {$gt: 0}, revision: {$gt: 1}, raft_term: {$gt: 0}}}
        save: {cluster: header.cluster_id, member: header.member_id}
      - {call: KV/Range, request: {key: a}, response: {header: {cluster_id: $cluster, member_id: $member}}}
      - {call: Maintenance/Status, response: {header: {cluster_id: $cluster, member_id: $member}}}
