# Plain reads. Sources as in put.yaml.
area: kv
level: "3.4"
cases:
  - name: get-missing
    doc: A read of a missing key is not an error; it returns count 0 and no pairs [rpc.proto, RangeResponse]
    steps:
      - {put: {b: "1"}, save: {rev: header.revision}}
      - {call: KV/Range, request: {key: a}, response: {header: {revision: $rev}, kvs: null, count: 0, more: null}}

  - name: get-reads-own-writes
    doc: A read after a write sees the write, on every member [api_guarantees, linearizability]
    steps:
      - repeat: 20
        steps:
          - {call: KV/Put, request: {key: a, value: $i}, save: {rev: header.revision}}
          - call: KV/Range
            endpoint: other
            request: {key: a}
            response: {header: {revision: {$ge: $rev}}, kvs: [{value: $i, mod_revision: $rev}]}

  - name: get-exact-key
    doc: Without range_end only the key itself is read, not other keys that begin with it [rpc.proto, RangeRequest.range_end]
    steps:
      - put: {a: "1", ab: "2", abc: "3"}
      - {call: KV/Range, request: {key: ab}, response: {kvs: [{key: ab, value: "2"}], count: 1}}

  - name: interval
    doc: "[key, range_end) is half open and in ascending order of bytes [rpc.proto, RangeRequest.range_end]"
    rows:
      - {row: a-to-c, start: a, end: c, found: [{key: a}, {key: b}]}
      - {row: b-to-c, start: b, end: c, found: [{key: b}]}
      - {row: between, start: aa, end: cc, found: [{key: b}, {key: c}]}
      - {row: nothing, start: d, end: z, found: []}
      - {row: empty, start: b, end: b, found: []}
      - {row: backwards, start: c, end: a, found: []}
    steps:
      - put: {c: "3", a: "1", b: "2"}
      - {call: KV/Range, request: {key: $start, range_end: $end}, response: {kvs: $found}}

  - name: backwards-interval-is-empty
    doc: An interval whose end is below its key is empty, with count 0, and no error [rpc.proto]
    steps:
      - put: {a: "1", b: "2"}
      - {call: KV/Range, request: {key: b, range_end: a}, response: {kvs: null, count: 0, more: null}}

  - name: prefix
    doc: The end of a prefix's range is the prefix with its last byte plus one [rpc.proto, RangeRequest.range_end]
    steps:
      - put: {p: "0", p/: "1", p/a: "2", p/b/c: "3", p0: "4", q: "5"}
      - call: KV/Range
        request: {key: p/, range_end: {$prefixEnd: p/}}
        response: {kvs: [{key: p/, value: "1"}, {key: p/a, value: "2"}, {key: p/b/c, value: "3"}], count: 3}

  - name: prefix-of-high-bytes
    doc: A prefix that ends in 0xff has an end one byte shorter [rpc.proto; clientv3.GetPrefixRangeEnd]
    steps:
      - {call: KV/Put, request: {key: {$hex: "61ff"}, value: "1"}}
      - {call: KV/Put, request: {key: {$hex: "61ffff"}, value: "2"}}
      - {call: KV/Put, request: {key: {$hex: "62"}, value: "3"}}
      - call: KV/Range
        request: {key: {$hex: "61ff"}, range_end: {$hex: "62"}}
        response: {kvs: [{key: {$hex: "61ff"}}, {key: {$hex: "61ffff"}}], count: 2}

  - name: order-is-by-bytes
    doc: Keys are ordered as unsigned bytes, and a prefix comes before longer keys [data model, "lexical order"]
    steps:
      - {call: KV/Put, request: {key: {$hex: "ff"}}}
      - {call: KV/Put, request: {key: {$hex: "7f"}}}
      - {call: KV/Put, request: {key: {$hex: "80"}}}
      - {call: KV/Put, request: {key: {$hex: "00"}}}
      - {call: KV/Put, request: {key: {$hex: "7f00"}}}
      - {call: KV/Put, request: {key: {$hex: "4142"}}}
      - {call: KV/Put, request: {key: {$hex: "41"}}}
      - call: KV/Range
        request: {key: "", range_end: {$prefixEnd: ""}}
        response:
          kvs:
            - key: {$hex: "00"}
            - key: {$hex: "41"}
            - key: {$hex: "4142"}
            - key: {$hex: "7f"}
            - key: {$hex: "7f00"}
            - key: {$hex: "80"}
            - key: {$hex: "ff"}

  - name: whole-range
    doc: Key and range_end of one zero byte each read all keys [rpc.proto, RangeRequest.range_end]
    needs: private
    steps:
      - put: {a: "1", b: "2"}
      - {call: KV/Range, request: {key: {$from: true}, range_end: {$from: true}}, response: {kvs: {$has: {key: b}, $sorted: true}, count: {$ge: 2}}}

  - name: from-key
    doc: A range_end of one zero byte reads all keys from the key on [rpc.proto, RangeRequest.range_end]
    needs: private
    steps:
      - put: {a: "1", b: "2", c: "3"}
      - {call: KV/Range, request: {key: b, range_end: {$from: true}}, response: {kvs: {$first: {key: b}, $sorted: true}, count: {$ge: 2}}}
      - {call: KV/Range, request: {key: b, range_end: {$from: true}, limit: 1}, response: {kvs: [{key: b}], count: {$ge: 2}, more: true}}

  - name: serializable-on-one-member
    doc: A serializable read is served from the member's own store [rpc.proto, RangeRequest.serializable]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - call: KV/Range
        request: {key: a, serializable: true}
        response: {header: {revision: $rev}, kvs: [{key: a, value: "1", mod_revision: $rev}], count: 1}

  - name: many-keys
    doc: A range without a limit returns all keys of the interval [rpc.proto, RangeRequest.limit 0 is no limit]
    steps:
      - {repeat: 600, steps: [{call: KV/Put, request: {key: "k${i}", value: $i}}]}
      - {call: KV/Range, request: {key: k, range_end: l}, response: {kvs: {$count: 600, $sorted: true}, count: 600, more: null}}

  - name: fresh-store
    doc: An empty store is at revision 1; the first write makes revision 2 [data model, "revision"]
    needs: fresh
    steps:
      - {call: KV/Range, request: {key: a}, response: {header: {revision: 1}, count: 0}}
      - {call: KV/Range, request: {key: {$from: true}, range_end: {$from: true}}, response: {header: {revision: 1}, count: 0, kvs: null}}
      - {call: KV/DeleteRange, request: {key: {$from: true}, range_end: {$from: true}}, response: {header: {revision: 1}, deleted: 0}}
      - {call: KV/Put, request: {key: a}, response: {header: {revision: 2}}}
