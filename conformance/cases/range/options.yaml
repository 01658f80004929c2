# The options of Range. Source: [rpc.proto, RangeRequest]; https://etcd.io/docs/v3.6/learning/api/.
area: range
level: "3.4"
cases:
  - name: limit
    doc: limit bounds the number of pairs; count includes all keys in the range, and more is true if pairs were left out [rpc.proto, RangeRequest.limit, RangeResponse.count]
    rows:
      - {row: one, limit: 1, found: [{key: a}], more: true}
      - {row: two, limit: 2, found: [{key: a}, {key: b}], more: true}
      - {row: exact, limit: 3, found: [{key: a}, {key: b}, {key: c}], more: false}
      - {row: above, limit: 100, found: [{key: a}, {key: b}, {key: c}], more: false}
      - {row: zero, limit: 0, found: [{key: a}, {key: b}, {key: c}], more: false}
      - {row: max, limit: 9223372036854775807, found: [{key: a}, {key: b}, {key: c}], more: false, level: "3.5"}
    steps:
      - put: {a: "1", b: "2", c: "3"}
      - call: KV/Range
        request: {key: a, range_end: z, limit: $limit}
        response: {kvs: $found, count: 3, more: $more}

  - name: limit-on-one-key
    doc: more is false for a single key with a limit of 1 [rpc.proto; the shape of Kubernetes' Get]
    steps:
      - put: {a: "1"}
      - {call: KV/Range, request: {key: a, limit: 1}, response: {kvs: [{key: a}], count: 1, more: null}}
      - {call: KV/Range, request: {key: b, limit: 1}, response: {kvs: null, count: 0, more: null}}

  - name: limit-at-revision
    doc: count and more apply to the revision that is read [rpc.proto, RangeRequest.revision]
    steps:
      - {put: {a: "1", b: "2"}, save: {rev: header.revision}}
      - put: {c: "3"}
      - {call: KV/Range, request: {key: a, range_end: z, limit: 1, revision: $rev}, response: {kvs: [{key: a}], count: 2, more: true}}
      - {call: KV/Range, request: {key: a, range_end: z, limit: 2, revision: $rev}, response: {kvs: [{}, {}], count: 2, more: null}}
      - {call: KV/Range, request: {key: a, range_end: z, limit: 2}, response: {kvs: [{}, {}], count: 3, more: true}}

  - name: count-only
    doc: count_only returns the number of keys and no pairs [rpc.proto, RangeRequest.count_only]
    rows:
      - {row: all, request: {key: a, range_end: z, count_only: true}, count: 3}
      - {row: single, request: {key: b, count_only: true}, count: 1}
      - {row: missing, request: {key: x, count_only: true}, count: 0}
      - {row: part, request: {key: b, range_end: z, count_only: true}, count: 2}
    steps:
      - put: {a: "1", b: "2", c: "3"}
      - {call: KV/Range, request: $request, response: {kvs: null, count: $count}}

  - name: count-only-at-revision
    doc: count_only counts the keys at the requested revision [rpc.proto]
    steps:
      - {put: {a: "1", b: "2"}, save: {rev: header.revision}}
      - {delete: a}
      - put: {c: "3", d: "4"}
      - {call: KV/Range, request: {key: a, range_end: z, count_only: true, revision: $rev}, response: {count: 2}}
      - {call: KV/Range, request: {key: a, range_end: z, count_only: true, revision: $rev+1}, response: {count: 1}}
      - {call: KV/Range, request: {key: a, range_end: z, count_only: true}, response: {count: 3}}

  - name: count-after-delete
    doc: Deleted keys do not count [rpc.proto, RangeResponse.count]
    steps:
      - put: {a: "1", b: "2", c: "3"}
      - delete: [a, b]
      - {call: KV/Range, request: {key: a, range_end: z, count_only: true}, response: {count: 1}}
      - put: {a: "1"}
      - {call: KV/Range, request: {key: a, range_end: z, limit: 1}, response: {count: 2, kvs: [{key: a, version: 1}], more: true}}

  - name: keys-only
    doc: keys_only returns pairs without their values, and otherwise unchanged [rpc.proto, RangeRequest.keys_only]
    steps:
      - {put: {a: ["1", "22"], b: "3"}, save: {rev: header.revision}}
      - call: KV/Range
        request: {key: a, range_end: z, keys_only: true}
        response:
          kvs:
            - {key: a, value: null, version: 2, create_revision: $rev-2, mod_revision: $rev-1}
            - {key: b, value: null, version: 1, create_revision: $rev, mod_revision: $rev}
          count: 2

  - name: keys-only-with-limit
    doc: keys_only respects limit, and count and more are the same as without it [rpc.proto]
    steps:
      - put: {a: "1", b: "2", c: "3"}
      - call: KV/Range
        request: {key: a, range_end: z, keys_only: true, limit: 2}
        response: {kvs: [{key: a, value: null}, {key: b, value: null}], count: 3, more: true}

  - name: keys-only-at-revision
    doc: keys_only at an older revision shows the keys of that revision [rpc.proto]
    steps:
      - {put: {a: "1", b: "2"}, save: {rev: header.revision}}
      - delete: a
      - put: {b: "3"}
      - call: KV/Range
        request: {key: a, range_end: z, keys_only: true, revision: $rev}
        response: {kvs: [{key: a, mod_revision: $rev-1, value: null}, {key: b, mod_revision: $rev, version: 1}], count: 2}

  - name: sort
    doc: The pairs are sorted by target and order before the limit is applied [rpc.proto, RangeRequest.sort_order, sort_target]
    rows:
      - {row: key-ascend, order: ASCEND, target: KEY, found: [{key: a}, {key: b}, {key: c}, {key: d}]}
      - {row: key-descend, order: DESCEND, target: KEY, found: [{key: d}, {key: c}, {key: b}, {key: a}]}
      - {row: key-none, order: NONE, target: KEY, found: [{key: a}, {key: b}, {key: c}, {key: d}]}
      - {row: create-ascend, order: ASCEND, target: CREATE, found: [{key: d}, {key: b}, {key: a}, {key: c}]}
      - {row: create-descend, order: DESCEND, target: CREATE, found: [{key: c}, {key: a}, {key: b}, {key: d}]}
      - {row: mod-ascend, order: ASCEND, target: MOD, found: [{key: a}, {key: d}, {key: c}, {key: b}]}
      - {row: mod-descend, order: DESCEND, target: MOD, found: [{key: b}, {key: c}, {key: d}, {key: a}]}
      - {row: value-ascend, order: ASCEND, target: VALUE, found: [{key: c}, {key: a}, {key: b}, {key: d}]}
      - {row: value-descend, order: DESCEND, target: VALUE, found: [{key: d}, {key: b}, {key: a}, {key: c}]}
      - {row: version-ascend, order: ASCEND, target: VERSION, found: [{key: a}, {key: c}, {key: d}, {key: b}]}
      - {row: version-descend, order: DESCEND, target: VERSION, found: [{key: b}, {key: d}, {key: c}, {key: a}]}
      - {row: create-none-is-ascend, order: NONE, target: CREATE, found: [{key: d}, {key: b}, {key: a}, {key: c}]}
    steps:
      # Order by creation: d b a c. By version: a c d b. By modification: a d c b. By value: c a b d.
      - put: {d: "9"}
      - put: {b: "9"}
      - put: {a: "2"}
      - put: {c: "9"}
      - put: {d: ["8", "4"]}
      - put: {c: "1"}
      - put: {b: ["9", "8", "3"]}
      - call: KV/Range
        request: {key: a, range_end: z, sort_order: $order, sort_target: $target}
        response: {kvs: $found, count: 4, more: null}

  - name: sort-with-limit
    doc: With a limit the response has the first of the sorted pairs [rpc.proto, RangeRequest.limit]
    rows:
      - {row: key-descend, order: DESCEND, target: KEY, found: [{key: c}, {key: b}]}
      - {row: value-ascend, order: ASCEND, target: VALUE, found: [{key: c}, {key: b}]}
      - {row: mod-descend, order: DESCEND, target: MOD, found: [{key: c}, {key: b}]}
    steps:
      - put: {a: "3", b: "2", c: "1"}
      - call: KV/Range
        request: {key: a, range_end: z, sort_order: $order, sort_target: $target, limit: 2}
        response: {kvs: $found, count: 3, more: true}

  - name: sort-equal
    doc: Pairs with equal sort targets are all in the response [rpc.proto]
    steps:
      - put: {a: same, b: same, c: other}
      - call: KV/Range
        request: {key: a, range_end: z, sort_order: ASCEND, sort_target: VALUE}
        response: {kvs: {$set: [{key: a}, {key: b}, {key: c}], $first: {key: c}}}

  - name: last-key
    doc: The newest key is found by sorting by mod revision, descending, with a limit of 1 [https://etcd.io/docs/v3.6/dev-guide, clientv3.WithLastRev]
    steps:
      - put: {a: "1", b: "2", c: "3"}
      - put: {a: "4"}
      - call: KV/Range
        request: {key: a, range_end: z, sort_order: DESCEND, sort_target: MOD, limit: 1}
        response: {kvs: [{key: a, value: "4"}]}

  - name: revision-filter
    doc: Bounds for the mod and create revision filter the pairs, but not the count [rpc.proto, min_mod_revision ... max_create_revision]
    rows:
      - {row: min-mod, bound: {min_mod_revision: $rev+1}, found: [{key: a}, {key: b}, {key: c}]}
      - {row: min-mod-high, bound: {min_mod_revision: $rev+3}, found: [{key: a}]}
      - {row: max-mod, bound: {max_mod_revision: $rev+1}, found: [{key: b}]}
      - {row: max-mod-low, bound: {max_mod_revision: $rev+0}, found: []}
      - {row: min-create, bound: {min_create_revision: $rev+1}, found: [{key: b}, {key: c}]}
      - {row: max-create, bound: {max_create_revision: $rev+0}, found: [{key: a}]}
      - {row: max-create-all, bound: {max_create_revision: $rev+9}, found: [{key: a}, {key: b}, {key: c}]}
    steps:
      # Created a=rev b=rev+1 c=rev+2; modified b=rev+1 c=rev+2 a=rev+3.
      - {put: {a: "1"}, save: {rev: header.revision}}
      - put: {b: "2", c: "3"}
      - put: {a: "4"}
      - call: KV/Range
        request: {key: a, range_end: z, $with: $bound}
        response: {kvs: $found, count: 3}

  - name: revision-filter-with-limit
    doc: The limit applies after the revision bounds [rpc.proto]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - put: {b: "2", c: "3"}
      - call: KV/Range
        request: {key: a, range_end: z, min_mod_revision: $rev+1, limit: 1}
        response: {kvs: [{key: b}], count: 3, more: true}

  - name: pages
    doc: Pages at one revision, each beginning after the last key of the previous one, contain every key exactly once [https://etcd.io/docs/v3.6/dev-guide/api_reference_v3/, RangeRequest.limit]
    steps:
      - {repeat: 10, steps: [{call: KV/Put, request: {key: "k${i}", value: old}, save: {rev: header.revision}}]}
      - {call: KV/Range, request: {key: k, range_end: l, limit: 4}, response: {kvs: {$first: {key: k0}, $last: {key: k3}, $count: 4}, count: 10, more: true}}
      - put: {k2a: new, k5: new, k9z: new}
      - delete: k7
      - {call: KV/Range, request: {key: {$hex: "6b3300"}, range_end: l, limit: 4, revision: $rev}, response: {kvs: [{key: k4}, {key: k5, value: old}, {key: k6}, {key: k7}], count: 6, more: true}}
      - {call: KV/Range, request: {key: {$hex: "6b3700"}, range_end: l, limit: 4, revision: $rev}, response: {kvs: [{key: k8}, {key: k9}], count: 2, more: null}}

  - name: unknown-sort
    doc: 'An unknown sort option is refused, INVALID_ARGUMENT "etcdserver: invalid sort option" [etcd 3.6, checkRangeRequest]'
    level: "3.6"
    rows: [{row: order, bound: {sort_order: 17}}, {row: target, bound: {sort_target: 17}}]
    steps:
      - call: KV/Range
        request: {key: a, $with: $bound}
        error: {code: INVALID_ARGUMENT, message: "etcdserver: invalid sort option"}

  - name: stream
    doc: RangeStream returns the same pairs in parts; the last part has the header, count and more [rpc.proto, KV.RangeStream]
    level: "3.7"
    steps:
      - {repeat: 40, steps: [{call: KV/Put, request: {key: "k${i}", value: $i}, save: {rev: header.revision}}]}
      - {open: s, method: KV/RangeStream, request: {key: k, range_end: l}}
      - {finish: s}
      - {expect: s, response: {range_response: {kvs: {$first: {key: k0}, $sorted: true}}}}

  - name: stream-count-only
    doc: RangeStream with count_only is one message [rpc.proto, KV.RangeStream]
    level: "3.7"
    steps:
      - {put: {a: "1", b: "2"}, save: {rev: header.revision}}
      - {open: s, method: KV/RangeStream, request: {key: a, range_end: z, count_only: true}}
      - {finish: s}
      - {expect: s, response: {range_response: {header: {revision: $rev}, count: 2, kvs: null}}}
      - {ended: s}

  - name: stream-sort-target
    doc: RangeStream accepts a sort target without an order, and ascending order by key [etcd 3.7, RangeStream]
    level: "3.7"
    rows:
      - {row: value, sort: {sort_target: VALUE}}
      - {row: mod, sort: {sort_target: MOD}}
      - {row: key-ascending, sort: {sort_order: ASCEND, sort_target: KEY}}
    steps:
      - {put: {a: "1", b: "2", c: "3"}, save: {rev: header.revision}}
      - {open: s, method: KV/RangeStream, request: {key: a, range_end: z, $with: $sort}}
      - {finish: s}
      - expect: s
        response: {range_response: {header: {revision: $rev}, count: 3, kvs: [{key: a}, {key: b}, {key: c}]}}
      - {ended: s}

  - name: stream-refuses
    doc: RangeStream refuses other sort orders and revision bounds with UNIMPLEMENTED [etcd 3.7, RangeStream]
    level: "3.7"
    rows:
      - {row: sort, request: {key: a, range_end: z, sort_order: DESCEND}, text: "custom sort orders"}
      - {row: bounds, request: {key: a, range_end: z, min_mod_revision: 2}, text: "revision filters"}
    steps:
      - {open: s, method: KV/RangeStream, request: $request}
      - {finish: s}
      - {ended: s, error: {code: UNIMPLEMENTED, message: {$contains: $text}}}

  - name: stream-errors
    doc: RangeStream refuses the same requests as Range, with the same texts [rpc.proto, KV.RangeStream]
    level: "3.7"
    rows:
      - {row: no-key, request: {}, code: INVALID_ARGUMENT, text: "etcdserver: key is not provided"}
      - {row: future, request: {key: a, revision: 999999999999}, code: OUT_OF_RANGE, text: "etcdserver: mvcc: required revision is a future revision"}
    steps:
      - {open: s, method: KV/RangeStream, request: $request}
      - {finish: s}
      - {ended: s, error: {code: $code, message: $text}}
