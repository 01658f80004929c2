# The requests of the API server's storage layer. A case here sends only what an API server sends, and demands only what
# it reads; others belong to the area `guarantees`. In this area, `put` and `delete` are a read and a transaction.
# Sources: [etcd3] = staging/src/k8s.io/apiserver/pkg/storage/etcd3/{store,watcher,compact}.go; [client] = etcd
# client/v3/kubernetes.
area: kubernetes
level: "3.4"
cases:
  - name: get
    doc: A get is a Range of one key with limit 1 [client, Get]
    steps:
      - {put: {pods/a: "1"}, save: {rev: header.revision}}
      - {call: KV/Range, request: {key: pods/a, limit: 1}, response: {header: {revision: $rev}, kvs: [{value: "1", mod_revision: $rev}]}}
      - {call: KV/Range, request: {key: pods/b, limit: 1}, response: {header: {revision: {$gt: 0}}, kvs: null}}

  - name: create
    doc: A create is a transaction on mod revision 0 without an else; the new revision is the header's [client, OptimisticPut]
    steps:
      - call: KV/Txn
        request: {compare: [{key: pods/a, target: MOD, result: EQUAL, mod_revision: 0}], success: [{request_put: {key: pods/a, value: "1"}}]}
        response: {succeeded: true}
        save: {rev: header.revision}
      - {call: KV/Range, request: {key: pods/a, limit: 1}, response: {kvs: [{value: "1", mod_revision: $rev}]}}

  - name: create-existing
    doc: A create of an existing key fails, and changes nothing [client, OptimisticPut]
    steps:
      - {put: {pods/a: "1"}, save: {rev: header.revision}}
      - call: KV/Txn
        request: {compare: [{key: pods/a, target: MOD, result: EQUAL, mod_revision: 0}], success: [{request_put: {key: pods/a, value: "2"}}]}
        response: {succeeded: false}
      - {call: KV/Range, request: {key: pods/a, limit: 1}, response: {kvs: [{value: "1", mod_revision: $rev}]}}

  - name: create-with-lease
    doc: An event is created with a lease [etcd3, lease_manager.go]
    steps:
      - {grant: lease, ttl: 60}
      - call: KV/Txn
        request: {compare: [{key: events/a, target: MOD, result: EQUAL, mod_revision: 0}], success: [{request_put: {key: events/a, value: "1", lease: $lease}}]}
        response: {succeeded: true}
      - {call: KV/Range, request: {key: events/a, limit: 1}, response: {kvs: [{value: "1"}]}}

  - name: update
    doc: An update is a transaction on the known revision with a Range as else [client, OptimisticPut with GetOnFailure]
    steps:
      - {put: {pods/a: "1"}, save: {rev: header.revision}}
      - call: KV/Txn
        request: {compare: [{key: pods/a, target: MOD, result: EQUAL, mod_revision: $rev}], success: [{request_put: {key: pods/a, value: "2"}}], failure: [{request_range: {key: pods/a}}]}
        response: {succeeded: true, header: {revision: {$gt: $rev}}}
        save: {new: header.revision}
      - {call: KV/Range, request: {key: pods/a, limit: 1}, response: {kvs: [{value: "2", mod_revision: $new}]}}

  - name: update-conflict
    doc: After a conflict the same call returns the current value [client, OptimisticPut with GetOnFailure]
    steps:
      - {put: {pods/a: "1"}, save: {old: header.revision}}
      - {put: {pods/a: "2"}, save: {rev: header.revision}}
      - call: KV/Txn
        request: {compare: [{key: pods/a, target: MOD, result: EQUAL, mod_revision: $old}], success: [{request_put: {key: pods/a, value: "3"}}], failure: [{request_range: {key: pods/a}}]}
        response: {succeeded: false, responses: [{response_range: {kvs: [{value: "2", mod_revision: $rev}]}}]}

  - name: update-of-deleted
    doc: After a conflict with a delete the same call returns an empty Range [client, OptimisticPut with GetOnFailure]
    steps:
      - {put: {pods/a: "1"}, save: {rev: header.revision}}
      - delete: pods/a
      - call: KV/Txn
        request: {compare: [{key: pods/a, target: MOD, result: EQUAL, mod_revision: $rev}], success: [{request_put: {key: pods/a, value: "3"}}], failure: [{request_range: {key: pods/a}}]}
        response: {succeeded: false, responses: [{response_range: {kvs: null}}]}

  - name: delete-by-revision
    doc: A delete is a transaction on the known revision [client, OptimisticDelete]
    steps:
      - {put: {pods/a: "1"}, save: {rev: header.revision}}
      - call: KV/Txn
        request: {compare: [{key: pods/a, target: MOD, result: EQUAL, mod_revision: $rev}], success: [{request_delete_range: {key: pods/a}}], failure: [{request_range: {key: pods/a}}]}
        response: {succeeded: true, header: {revision: {$gt: $rev}}}
      - {call: KV/Range, request: {key: pods/a, limit: 1}, response: {kvs: null}}

  - name: delete-conflict
    doc: A delete of a key that has changed fails and returns the current value [client, OptimisticDelete with GetOnFailure]
    steps:
      - {put: {pods/a: "1"}, save: {old: header.revision}}
      - {put: {pods/a: "2"}, save: {rev: header.revision}}
      - call: KV/Txn
        request: {compare: [{key: pods/a, target: MOD, result: EQUAL, mod_revision: $old}], success: [{request_delete_range: {key: pods/a}}], failure: [{request_range: {key: pods/a}}]}
        response: {succeeded: false, responses: [{response_range: {kvs: [{value: "2", mod_revision: $rev}]}}]}

  - name: list
    doc: A list is a Range of the prefix in key order, with an exact count; the list's revision is the header's [client, List]
    steps:
      - put: {pods/b: "1", pods/a: "2", podsz: "3", pod: "4"}
      - {put: {services/a: "5"}, save: {rev: header.revision}}
      - call: KV/Range
        request: {key: pods/, range_end: {$prefixEnd: pods/}}
        response: {header: {revision: $rev}, kvs: [{key: pods/a}, {key: pods/b}], count: 2}

  - name: list-pages
    doc: The next page begins at the last key plus a zero byte, at the first page's revision; count also includes the rows that remain after it [client, List with limit and continue]
    steps:
      - {put: {pods/a: "1", pods/b: "2", pods/c: "3", pods/d: "4", pods/e: "5"}, save: {rev: header.revision}}
      - {call: KV/Range, request: {key: pods/, range_end: {$prefixEnd: pods/}, limit: 2}, response: {header: {revision: $rev}, kvs: [{key: pods/a}, {key: pods/b}], count: 5, more: true}}
      - delete: pods/c
      - put: {pods/bb: "6", pods/d: "7"}
      - {call: KV/Range, request: {key: "pods/b\0", range_end: {$prefixEnd: pods/}, limit: 2, revision: $rev}, response: {kvs: [{key: pods/c, value: "3"}, {key: pods/d, value: "4"}], count: 3}}
      - {call: KV/Range, request: {key: "pods/d\0", range_end: {$prefixEnd: pods/}, limit: 2, revision: $rev}, response: {kvs: [{key: pods/e}], count: 1, more: false}}

  - name: count
    doc: A count is a count-only Range of the prefix, and is exact [client, Count]
    steps:
      - put: {pods/a: "1", pods/b: "2", pods/c: "3", services/a: "4"}
      - delete: pods/b
      - {call: KV/Range, request: {key: pods/, range_end: {$prefixEnd: pods/}, count_only: true}, response: {count: 2}}

  - name: keys-only
    doc: The size estimator reads keys only [etcd3, store.go getKeys]
    steps:
      - put: {pods/a: "1", pods/b: "2"}
      - {call: KV/Range, request: {key: pods/, range_end: {$prefixEnd: pods/}, keys_only: true}, response: {kvs: [{key: pods/a}, {key: pods/b}]}}

  - name: current-revision
    doc: The current revision is the header of a get of the prefix or a list with limit 1 [etcd3, store.go getCurrentResourceVersion]
    steps:
      - put: {pods/a: "1"}
      - {put: {services/a: "2"}, save: {rev: header.revision}}
      - {call: KV/Range, request: {key: pods/, limit: 1}, response: {header: {revision: $rev}}}
      - {call: KV/Range, request: {key: pods/, range_end: {$prefixEnd: pods/}, limit: 1}, response: {header: {revision: $rev}}}

  - name: health
    doc: The health check is a Range of a key that is never written [etcd3, healthcheck.go]
    steps:
      - {call: KV/Range, request: {key: health}}

  - name: too-large-resource-version
    doc: A list at a future revision fails with the text that becomes "too large resource version" [etcd3, errors.go]
    steps:
      - {put: {pods/a: "1"}, save: {rev: header.revision}}
      - call: KV/Range
        request: {key: pods/, range_end: {$prefixEnd: pods/}, revision: $rev+10}
        error: {message: "etcdserver: mvcc: required revision is a future revision"}

  - name: watch
    doc: A watch of a prefix from a list's revision plus one with prev_kv and progress, over a stream that requires a leader [etcd3, watcher.go]
    steps:
      - {put: {pods/a: "1"}, save: {rev: header.revision}}
      - {watch: w, create: {key: pods/, range_end: {$prefixEnd: pods/}, start_revision: $rev+1, prev_kv: true, progress_notify: true}, metadata: {hasleader: "true", client-api-version: "3.6"}}
      - {put: {pods/b: "1"}, save: {created: header.revision}}
      - {put: {services/x: "1", pods/a: "2"}, save: {updated: header.revision}}
      - {delete: pods/b, save: {deleted: header.revision}}
      - events: w
        list:
          - {type: PUT, kv: {key: pods/b, value: "1", create_revision: $created, mod_revision: $created}, prev_kv: null}
          - {type: PUT, kv: {key: pods/a, value: "2", create_revision: {$lt: $updated}, mod_revision: $updated}, prev_kv: {value: "1"}}
          - {type: DELETE, kv: {key: pods/b, mod_revision: $deleted}, prev_kv: {value: "1"}}

  - name: etcd-20221-future-watch
    doc: A watch from a future revision delivers no older event [etcd#20221]
    steps:
      - {put: {pods/a: "1"}, save: {rev: header.revision}}
      - {watch: w, create: {key: pods/, range_end: {$prefixEnd: pods/}, start_revision: $rev+10, prev_kv: true}, metadata: {hasleader: "true"}}
      - {repeat: 9, steps: [{put: {pods/a: "2"}}]}
      - {silence: w, ms: 250}
      - put: {pods/a: "3"}
      - {events: w, list: [{kv: {value: "3", mod_revision: $rev+10}, prev_kv: {value: "2"}}]}

  - name: grant-only
    doc: The lease manager grants leases with id 0 and the requested TTL, and neither renews nor revokes them [etcd3, lease_manager.go]
    steps:
      - {call: Lease/LeaseGrant, request: {TTL: 60, ID: 0}, response: {ID: {$ne: 0}}}

  - name: status
    doc: Status returns a version and a size, which the API server requests every 30 s [etcd3, healthcheck and db size metric]
    steps:
      - {call: Maintenance/Status, response: {version: {$match: '^v?[0-9]+\.[0-9]+\.[0-9]+'}, dbSize: {$gt: 0}}}
