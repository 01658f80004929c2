# Deletes. Sources as in put.yaml.
area: kv
level: "3.4"
cases:
  - name: delete-one
    doc: A delete removes the key, counts it and generates one revision [rpc.proto, KV.DeleteRange]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - {call: KV/DeleteRange, request: {key: a}, response: {header: {revision: $rev+1}, deleted: 1, prev_kvs: null}}
      - {call: KV/Range, request: {key: a}, response: {header: {revision: $rev+1}, kvs: null, count: 0}}

  - name: delete-nothing
    doc: A delete without a matching key returns 0 and generates no revision [rpc.proto, "generates a delete event for every deleted key"]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - {call: KV/DeleteRange, request: {key: b}, response: {header: {revision: $rev}, deleted: 0}}
      - {call: KV/DeleteRange, request: {key: x, range_end: z}, response: {header: {revision: $rev}, deleted: 0}}

  - name: delete-twice
    doc: A second delete of the same key returns 0 [rpc.proto, KV.DeleteRange]
    steps:
      - put: {a: "1"}
      - {delete: a, save: {rev: header.revision}}
      - {call: KV/DeleteRange, request: {key: a}, response: {header: {revision: $rev}, deleted: 0}}

  - name: delete-range
    doc: A range delete removes the half-open interval [key, range_end) in one revision [rpc.proto, DeleteRangeRequest.range_end]
    steps:
      - {put: {a: "1", b: "2", c: "3", d: "4"}, save: {rev: header.revision}}
      - {call: KV/DeleteRange, request: {key: b, range_end: d}, response: {header: {revision: $rev+1}, deleted: 2}}
      - call: KV/Range
        request: {key: "", range_end: {$prefixEnd: ""}}
        response: {kvs: [{key: a}, {key: d}], count: 2}

  - name: delete-prefix
    doc: A range whose end is the prefix plus one removes all keys with the prefix [rpc.proto, DeleteRangeRequest.range_end]
    steps:
      - put: {p: "0", p/1: "1", p/2: "2", q: "3"}
      - {call: KV/DeleteRange, request: {key: p/, range_end: {$prefixEnd: p/}}, response: {deleted: 2}}
      - {call: KV/Range, request: {key: "", range_end: {$prefixEnd: ""}}, response: {kvs: [{key: p}, {key: q}]}}

  - name: delete-prev-kv
    doc: With prev_kv the response has the deleted pairs in order of keys [rpc.proto, DeleteRangeRequest.prev_kv]
    steps:
      - {put: {b: "2"}, save: {rb: header.revision}}
      - {put: {a: ["0", "1"]}, save: {ra: header.revision}}
      - call: KV/DeleteRange
        request: {key: a, range_end: c, prev_kv: true}
        response:
          deleted: 2
          prev_kvs:
            - {key: a, value: "1", create_revision: $ra-1, mod_revision: $ra, version: 2}
            - {key: b, value: "2", create_revision: $rb, mod_revision: $rb, version: 1}

  - name: delete-empty-interval
    doc: An interval whose end is not above its key has no keys [rpc.proto, half-open interval]
    rows: [{row: equal, end: b}, {row: below, end: a}]
    steps:
      - {put: {a: "1", b: "2", c: "3"}, save: {rev: header.revision}}
      - {call: KV/DeleteRange, request: {key: b, range_end: $end}, response: {header: {revision: $rev}, deleted: 0}}

  - name: delete-from-key
    doc: A range_end of one zero byte removes all keys from the key on [rpc.proto, DeleteRangeRequest.range_end]
    needs: private
    steps:
      - {put: {a: "1", b: "2", c: "3"}, save: {rev: header.revision}}
      - {call: KV/DeleteRange, request: {key: b, range_end: {$from: true}}, response: {header: {revision: $rev+1}, deleted: {$ge: 2}}}
      - {call: KV/Range, request: {key: "", range_end: {$from: true}}, response: {kvs: [{key: a}], count: 1}}

  - name: delete-everything
    doc: Key and range_end of one zero byte each mean all keys [rpc.proto, DeleteRangeRequest.range_end]
    needs: private
    steps:
      - put: {a: "1", b: "2"}
      - {call: KV/DeleteRange, request: {key: {$from: true}, range_end: {$from: true}}, response: {deleted: {$ge: 2}}}
      - {call: KV/Range, request: {key: {$from: true}, range_end: {$from: true}}, response: {kvs: null, count: 0}}

  - name: delete-keeps-history
    doc: A deleted key can still be read at an older revision [data model]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - delete: a
      - {call: KV/Range, request: {key: a, revision: $rev}, response: {kvs: [{value: "1", mod_revision: $rev}], count: 1}}
      - {call: KV/Range, request: {key: a, revision: $rev+1}, response: {count: 0}}

  - name: delete-detaches-lease
    doc: A deleted key is detached from its lease, and the lease stays [rpc.proto, LeaseTimeToLive]
    steps:
      - {grant: lease, ttl: 60}
      - {put: {a: "1", b: "2"}, lease: $lease}
      - delete: a
      - {call: Lease/LeaseTimeToLive, request: {ID: $lease, keys: true}, response: {keys: [b], TTL: {$gt: 0}}}
