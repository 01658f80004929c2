# Resource versions in lists and watches. Most of these cases are bugs that kine or k8s-dqlite once had. The rules and the
# sources of storage.yaml apply.
area: kubernetes
level: "3.4"
cases:
  - name: count-of-later-page
    doc: A later page counts the keys of its revision, from which the API server decides whether the list goes on [kine commit 3773672]
    steps:
      - {put: {pods/a: "1", pods/b: "1", pods/c: "1", pods/d: "1"}, save: {rev: header.revision}}
      - delete: [pods/c, pods/d]
      - {call: KV/Range, request: {key: "pods/a\0", range_end: {$prefixEnd: pods/}, limit: 1, revision: $rev}, response: {kvs: [{key: pods/b}], count: 3, more: true}}

  - name: empty-list
    doc: An empty list has the current revision, and stays empty at that revision [kine commit 3e3686d]
    steps:
      - {put: {services/a: "1"}, save: {rev: header.revision}}
      - {call: KV/Range, request: {key: pods/, range_end: {$prefixEnd: pods/}, limit: 500}, response: {header: {revision: $rev}, kvs: null, count: 0}}
      - put: {pods/a: "1"}
      - {call: KV/Range, request: {key: pods/, range_end: {$prefixEnd: pods/}, limit: 500, revision: $rev}, response: {kvs: null, count: 0}}

  - name: reads-follow-writes
    doc: Each get and each list sees the last acknowledged write [etcd3, store.go Get and GetList]
    steps:
      - repeat: 30
        steps:
          - {put: {leases/a: "v${i}"}, save: {rev: header.revision}}
          - {call: KV/Range, endpoint: other, request: {key: leases/a, limit: 1}, response: {kvs: [{value: "v${i}", mod_revision: $rev}]}}
          - {call: KV/Range, request: {key: leases/, range_end: {$prefixEnd: leases/}}, response: {header: {revision: $rev}, kvs: [{value: "v${i}"}]}}

  - name: each-update-once
    doc: A watch that keeps up with the writes gets each of them exactly once [etcd3, watcher.go]
    steps:
      - {put: {leases/a: first}, save: {rev: header.revision}}
      - {watch: w, create: {key: leases/, range_end: {$prefixEnd: leases/}, start_revision: $rev+1, prev_kv: true}, metadata: {hasleader: "true"}}
      - repeat: 50
        steps:
          - {put: {leases/a: "v${i}"}, save: {rev: header.revision}}
          - {events: w, list: [{kv: {value: "v${i}", mod_revision: $rev}}]}

  - name: recreated-object
    doc: An object with the name of a deleted one is a new object, also for a watch from an older revision [etcd3, event.go]
    steps:
      - {put: {pods/a: old}, save: {first: header.revision}}
      - delete: pods/a
      - {put: {pods/a: new}, save: {second: header.revision}}
      - {watch: w, create: {key: pods/, range_end: {$prefixEnd: pods/}, start_revision: $first, prev_kv: true}, metadata: {hasleader: "true"}}
      - events: w
        list:
          - {type: PUT, kv: {value: old, create_revision: $first, mod_revision: $first}}
          - {type: DELETE, prev_kv: {value: old}}
          - {type: PUT, kv: {value: new, create_revision: $second, mod_revision: $second}}

  - name: recreated-object-in-the-past
    doc: A later page and a get of an older revision have an object that was deleted and created again since [client, List with continue]
    steps:
      - {put: {pods/a: old, pods/b: old}, save: {rev: header.revision}}
      - delete: pods/b
      - put: {pods/b: new}
      - {call: KV/Range, request: {key: "pods/a\0", range_end: {$prefixEnd: pods/}, limit: 1, revision: $rev}, response: {kvs: [{key: pods/b, value: old}], count: 1}}
      - {call: KV/Range, request: {key: pods/b, limit: 1, revision: $rev}, response: {kvs: [{value: old}]}}

  - name: watches-share-a-stream
    doc: Watches on one stream get their own events, also after another one is cancelled [kine commit c1da9bf; k8s-dqlite#264]
    steps:
      - {put: {nodes/a: "1"}, save: {rev: header.revision}}
      - {watch: w, create: {key: pods/, range_end: {$prefixEnd: pods/}, start_revision: $rev+1, prev_kv: true}, metadata: {hasleader: "true"}, save: {pods: watch_id}}
      - {watch: w, create: {key: nodes/, range_end: {$prefixEnd: nodes/}, start_revision: $rev+1, prev_kv: true}, save: {nodes: watch_id}}
      - put: {nodes/a: "2"}
      - {events: w, watch_id: $nodes, list: [{kv: {key: nodes/a}}]}
      - {send: w, request: {cancel_request: {watch_id: $nodes}}}
      - {expect: w, response: {watch_id: $nodes, canceled: true}}
      - put: {pods/a: "1"}
      - {events: w, watch_id: $pods, list: [{kv: {key: pods/a}}]}
