# Guarantees of etcd that matter to Kubernetes, checked more strictly than an API server can, and the bugs etcd had there.
# Source: [etcd3] = staging/src/k8s.io/apiserver/pkg/storage/etcd3/{store,watcher,compact}.go.
area: guarantees
level: "3.4"
cases:
  - name: list-of-compacted-revision
    doc: A list at a compacted revision fails with the code and text that become 410 Gone [etcd3, errors.go interpretListError]
    needs: private
    steps:
      - {put: {pods/a: ["1", "2"]}, save: {rev: header.revision}}
      - compact: $rev
      - call: KV/Range
        request: {key: pods/, range_end: {$prefixEnd: pods/}, revision: $rev-1}
        error: {code: OUT_OF_RANGE, message: {$contains: "mvcc: required revision has been compacted"}}

  - name: watch-compacted
    doc: A watch from a compacted revision is cancelled with compact_revision, which becomes 410 Gone [etcd3, watcher.go]
    needs: private
    steps:
      - {put: {pods/a: ["1", "2", "3"]}, save: {rev: header.revision}}
      - compact: $rev
      - {watch: w, create: {key: pods/, range_end: {$prefixEnd: pods/}, start_revision: $rev-1, prev_kv: true, progress_notify: true}}
      - {expect: w, response: {canceled: true, compact_revision: $rev}}

  - name: watch-compact-rev-key
    doc: The cacher watches compact_rev_key, one key, from the current revision [etcd3, compact.go]
    steps:
      - {watch: w, create: {key: compact_rev_key}}
      - {put: {compact_rev_key: "100"}, save: {rev: header.revision}}
      - {events: w, list: [{type: PUT, kv: {key: compact_rev_key, value: "100", version: 1, mod_revision: $rev}}]}

  - name: compaction-election-shape
    doc: The election is a transaction on the version of compact_rev_key with a Range as else [etcd3, compact.go]
    steps:
      - call: KV/Txn
        request: {compare: [{key: compact_rev_key, target: VERSION, result: EQUAL, version: 0}], success: [{request_put: {key: compact_rev_key, value: "5"}}], failure: [{request_range: {key: compact_rev_key}}]}
        response: {succeeded: true}
      - call: KV/Txn
        request: {compare: [{key: compact_rev_key, target: VERSION, result: EQUAL, version: 0}], success: [{request_put: {key: compact_rev_key, value: "6"}}], failure: [{request_range: {key: compact_rev_key}}]}
        response: {succeeded: false, responses: [{response_range: {kvs: [{value: "5", version: 1}]}}]}

  - name: etcd-18667-txn-of-compacted-revision
    doc: A transaction cannot read a compacted revision in either branch [etcd#18667]
    needs: private
    rows: [{row: success, version: 3}, {row: failure, version: 9}]
    steps:
      - {put: {a: ["1", "2", "3"]}, save: {rev: header.revision}}
      - compact: $rev
      - call: KV/Txn
        request:
          compare: [{key: a, target: VERSION, result: EQUAL, version: $version}]
          success: [{request_range: {key: a, revision: $rev-1}}]
          failure: [{request_range: {key: a, revision: $rev-1}}]
        error: {code: OUT_OF_RANGE, message: "etcdserver: mvcc: required revision has been compacted"}

  - name: etcd-19179-tombstone-at-compaction
    doc: A delete at the compacted revision is delivered to a watch from that revision [etcd#19179]
    level: "3.6"
    needs: private
    steps:
      - put: {pods/a: "1"}
      - {delete: pods/a, save: {rev: header.revision}}
      - put: {pods/b: "1"}
      - {compact: $rev, physical: true}
      - {watch: w, create: {key: pods/, range_end: {$prefixEnd: pods/}, start_revision: $rev}}
      - {events: w, list: [{type: DELETE, kv: {key: pods/a, mod_revision: $rev}}, {type: PUT, kv: {key: pods/b}}]}
