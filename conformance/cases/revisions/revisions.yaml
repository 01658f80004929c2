# Reads at past revisions, and compaction. Sources: [data model] https://etcd.io/docs/v3.6/learning/data_model/;
# [rpc.proto, KV.Compact]; https://etcd.io/docs/v3.6/op-guide/maintenance/#history-compaction.
area: revisions
level: "3.4"
cases:
  - name: read-every-past-value
    doc: Each past value of a key can be read from its revision up to the next change [data model]
    steps:
      - {put: {a: "1"}, save: {r1: header.revision}}
      - {put: {b: x}}
      - {put: {a: "2"}, save: {r3: header.revision}}
      - {delete: a, save: {r4: header.revision}}
      - {put: {a: "5"}, save: {r5: header.revision}}
      - {call: KV/Range, request: {key: a, revision: $r1}, response: {kvs: [{value: "1", version: 1}]}}
      - {call: KV/Range, request: {key: a, revision: $r1+1}, response: {kvs: [{value: "1", version: 1, mod_revision: $r1}]}}
      - {call: KV/Range, request: {key: a, revision: $r3}, response: {kvs: [{value: "2", version: 2, create_revision: $r1}]}}
      - {call: KV/Range, request: {key: a, revision: $r4}, response: {kvs: null, count: 0}}
      - {call: KV/Range, request: {key: a, revision: $r5}, response: {kvs: [{value: "5", version: 1, create_revision: $r5}]}}

  - name: before-creation
    doc: A key does not exist at revisions before its creation [data model]
    steps:
      - {put: {b: x}, save: {rev: header.revision}}
      - put: {a: "1"}
      - {call: KV/Range, request: {key: a, revision: $rev}, response: {count: 0}}

  - name: header-is-current
    doc: The header of a read at an older revision has the current revision [rpc.proto, ResponseHeader.revision]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - put: {a: ["2", "3"]}
      - {call: KV/Range, request: {key: a, revision: $rev}, response: {header: {revision: $rev+2}, kvs: [{value: "1"}]}}

  - name: revision-zero-and-below
    doc: Revision 0 and negative revisions read the newest state [rpc.proto, RangeRequest.revision]
    rows: [{row: zero, number: 0}, {row: minus-one, number: -1}, {row: lowest, number: -9223372036854775808}]
    steps:
      - put: {a: ["1", "2"]}
      - {call: KV/Range, request: {key: a, revision: $number}, response: {kvs: [{value: "2"}]}}

  - name: range-at-revision
    doc: A range at a revision returns all keys of the interval as they were then [data model]
    steps:
      - {put: {a: "1", b: "1", c: "1"}, save: {rev: header.revision}}
      - delete: b
      - put: {a: "2", d: "2"}
      - call: KV/Range
        request: {key: a, range_end: z, revision: $rev}
        response: {kvs: [{key: a, value: "1"}, {key: b, value: "1"}, {key: c, value: "1"}], count: 3}
      - call: KV/Range
        request: {key: a, range_end: z, revision: $rev+1}
        response: {kvs: [{key: a, value: "1"}, {key: c, value: "1"}], count: 2}
      - call: KV/Range
        request: {key: a, range_end: z}
        response: {kvs: [{key: a, value: "2"}, {key: c, value: "1"}, {key: d, value: "2"}], count: 3}

  - name: txn-is-one-point
    doc: All writes of a transaction are visible at its revision, and none before it [api_guarantees, atomicity]
    steps:
      - {put: {a: "0", b: "0"}, save: {rev: header.revision}}
      - {call: KV/Txn, request: {success: [{request_put: {key: a, value: "1"}}, {request_put: {key: b, value: "1"}}, {request_put: {key: c, value: "1"}}]}}
      - {call: KV/Range, request: {key: a, range_end: z, revision: $rev}, response: {kvs: [{value: "0"}, {value: "0"}]}}
      - {call: KV/Range, request: {key: a, range_end: z, revision: $rev+1}, response: {kvs: [{value: "1"}, {value: "1"}, {value: "1"}]}}

  - name: compact-hides-the-past
    doc: After a compaction the compacted revision and later ones can be read, and older ones cannot [rpc.proto, CompactionRequest.revision]
    needs: private
    steps:
      - {put: {a: ["1", "2", "3"]}, save: {rev: header.revision}}
      - {call: KV/Compact, request: {revision: $rev-1}, response: {header: {revision: $rev}}}
      - call: KV/Range
        request: {key: a, revision: $rev-2}
        error: {code: OUT_OF_RANGE, message: "etcdserver: mvcc: required revision has been compacted"}
      - {call: KV/Range, request: {key: a, revision: $rev-1}, response: {kvs: [{value: "2", version: 2, create_revision: $rev-2}]}}
      - {call: KV/Range, request: {key: a, revision: $rev}, response: {kvs: [{value: "3"}]}}
      - {call: KV/Range, request: {key: a}, response: {kvs: [{value: "3", version: 3}]}}

  - name: compact-to-current
    doc: The current revision can be compacted and read afterwards [rpc.proto, KV.Compact]
    needs: private
    steps:
      - {put: {a: ["1", "2"]}, save: {rev: header.revision}}
      - {compact: $rev}
      - {call: KV/Range, request: {key: a, revision: $rev}, response: {kvs: [{value: "2"}]}}
      - {call: KV/Range, request: {key: a, revision: $rev-1}, error: {code: OUT_OF_RANGE}}

  - name: compact-physical
    doc: With physical the response comes after the history was removed from the store; reads work as after any compaction [rpc.proto, CompactionRequest.physical]
    needs: private
    steps:
      - {put: {a: ["1", "2", "3"]}, save: {rev: header.revision}}
      - {compact: $rev, physical: true}
      - {call: KV/Range, request: {key: a}, response: {kvs: [{value: "3", version: 3}]}}
      - {call: KV/Range, request: {key: a, revision: $rev-1}, error: {code: OUT_OF_RANGE}}

  - name: compact-makes-no-revision
    doc: A compaction generates no revision [data model]
    needs: private
    steps:
      - {put: {a: ["1", "2"]}, save: {rev: header.revision}}
      - {compact: $rev}
      - {call: KV/Put, request: {key: b}, response: {header: {revision: $rev+1}}}

  - name: compact-again
    doc: Compacting a revision again is OUT_OF_RANGE [rpctypes ErrGRPCCompacted]
    needs: private
    rows: [{row: same, back: 0}, {row: older, back: 1}]
    steps:
      - {put: {a: ["1", "2", "3"]}, save: {rev: header.revision}}
      - compact: $rev
      - call: KV/Compact
        request: {revision: $rev-$back}
        error: {code: OUT_OF_RANGE, message: "etcdserver: mvcc: required revision has been compacted"}

  - name: compact-the-future
    doc: Compacting a future revision is OUT_OF_RANGE [rpctypes ErrGRPCFutureRev]
    needs: private
    rows: [{row: next, add: 1}, {row: far, add: 1000000}]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - call: KV/Compact
        request: {revision: $rev+$add}
        error: {code: OUT_OF_RANGE, message: "etcdserver: mvcc: required revision is a future revision"}

  - name: compact-keeps-live-keys
    doc: A compaction keeps live keys and removes deleted ones [data model]
    needs: private
    steps:
      - {put: {a: "1", b: "2", c: "3"}}
      - {delete: b, save: {rev: header.revision}}
      - {compact: $rev, physical: true}
      - {call: KV/Range, request: {key: a, range_end: z}, response: {kvs: [{key: a, value: "1", version: 1}, {key: c, value: "3"}], count: 2}}
      - {call: KV/Range, request: {key: b}, response: {count: 0}}
      - {call: KV/Put, request: {key: b, value: "4"}}
      - {call: KV/Range, request: {key: b}, response: {kvs: [{version: 1, create_revision: $rev+1}]}}

  - name: read-the-future
    doc: Reading a future revision is OUT_OF_RANGE [rpctypes ErrGRPCFutureRev]
    rows: [{row: next, add: 1}, {row: far, add: 1000000000}]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - call: KV/Range
        request: {key: a, revision: $rev+$add}
        error: {code: OUT_OF_RANGE, message: "etcdserver: mvcc: required revision is a future revision"}

  - name: txn-reads-compacted
    doc: A transaction that reads a compacted revision fails as a whole and writes nothing [etcd#18667]
    needs: private
    steps:
      - {put: {a: ["1", "2", "3"]}, save: {rev: header.revision}}
      - compact: $rev
      - call: KV/Txn
        request: {success: [{request_put: {key: b, value: "1"}}, {request_range: {key: a, revision: $rev-1}}]}
        error: {code: OUT_OF_RANGE, message: "etcdserver: mvcc: required revision has been compacted"}
      - {call: KV/Range, request: {key: b}, response: {header: {revision: $rev}, count: 0}}

  - name: txn-reads-future
    doc: A transaction that reads a future revision fails as a whole [rpctypes ErrGRPCFutureRev]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - call: KV/Txn
        request: {success: [{request_put: {key: b}}, {request_range: {key: a, revision: $rev+5}}]}
        error: {code: OUT_OF_RANGE, message: "etcdserver: mvcc: required revision is a future revision"}
      - {call: KV/Range, request: {key: b}, response: {header: {revision: $rev}, count: 0}}

  - name: read-only-txn-reads-compacted
    doc: A read-only transaction that reads a compacted revision fails, too [etcd#18667]
    needs: private
    steps:
      - {put: {a: ["1", "2", "3"]}, save: {rev: header.revision}}
      - compact: $rev
      - call: KV/Txn
        request: {success: [{request_range: {key: a, revision: $rev-1}}]}
        error: {code: OUT_OF_RANGE, message: "etcdserver: mvcc: required revision has been compacted"}

  - name: hash-follows-content
    doc: HashKV of a revision is always the same, and differs after a write [rpc.proto, Maintenance.HashKV]
    needs: private
    steps:
      - {put: {a: ["1", "2"]}, save: {rev: header.revision}}
      - {call: Maintenance/HashKV, request: {revision: $rev}, save: {hash: hash}}
      - put: {a: "3"}
      - {call: Maintenance/HashKV, request: {revision: $rev}, response: {hash: $hash, header: {revision: $rev+1}}}
      - {call: Maintenance/HashKV, request: {}, response: {hash: {$ne: $hash}}}

  - name: hash-tells-compaction
    doc: HashKV returns the compacted revision, and since 3.6 also the hashed one [rpc.proto, HashKVResponse]
    needs: private
    level: "3.6"
    steps:
      - {put: {a: ["1", "2", "3"]}, save: {rev: header.revision}}
      - {compact: $rev-1, physical: true}
      - {call: Maintenance/HashKV, request: {revision: $rev}, response: {compact_revision: $rev-1, hash_revision: $rev}}
      - {call: Maintenance/HashKV, request: {}, response: {compact_revision: $rev-1, hash_revision: $rev}}

  - name: hash-errors
    doc: HashKV refuses compacted and future revisions with the same errors as reads [rpctypes]
    needs: private
    steps:
      - {put: {a: ["1", "2", "3", "4"]}, save: {rev: header.revision}}
      - {compact: $rev, physical: true}
      - {call: Maintenance/HashKV, request: {revision: $rev-2}, error: {code: OUT_OF_RANGE, message: "etcdserver: mvcc: required revision has been compacted"}}
      - {call: Maintenance/HashKV, request: {revision: $rev+1}, error: {code: OUT_OF_RANGE, message: "etcdserver: mvcc: required revision is a future revision"}}
