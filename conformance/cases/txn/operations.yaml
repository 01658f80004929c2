# What transactions do. Source: [rpc.proto, TxnRequest, TxnResponse, RequestOp]; https://etcd.io/docs/v3.6/learning/api/#transaction.
area: txn
level: "3.4"
cases:
  - name: empty
    doc: An empty transaction succeeds and generates no revision [rpc.proto, TxnRequest]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - {call: KV/Txn, request: {}, response: {header: {revision: $rev}, succeeded: true, responses: null}}

  - name: one-revision
    doc: All writes of a transaction share one revision, which all its responses have [rpc.proto, KV.Txn "completed in a single atomic transaction"]
    steps:
      - {put: {x: "0"}, save: {rev: header.revision}}
      - call: KV/Txn
        request:
          success:
            - request_put: {key: a, value: "1"}
            - request_put: {key: b, value: "2"}
            - request_delete_range: {key: x}
        response:
          header: {revision: $rev+1}
          succeeded: true
          responses:
            - response_put: {header: {revision: $rev+1}}
            - response_put: {header: {revision: $rev+1}}
            - response_delete_range: {header: {revision: $rev+1}, deleted: 1}
      - call: KV/Range
        request: {key: a, range_end: z}
        response:
          header: {revision: $rev+1}
          kvs: [{key: a, mod_revision: $rev+1, create_revision: $rev+1}, {key: b, mod_revision: $rev+1}]
          count: 2

  - name: read-only-makes-no-revision
    doc: A transaction that only reads generates no revision [data model]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - call: KV/Txn
        request: {success: [{request_range: {key: a}}, {request_range: {key: b}}]}
        response:
          header: {revision: $rev}
          responses: [{response_range: {kvs: [{key: a, value: "1"}], count: 1}}, {response_range: {kvs: null, count: 0}}]

  - name: delete-of-nothing-makes-no-revision
    doc: A transaction whose deletes match no key generates no revision [data model]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - call: KV/Txn
        request: {success: [{request_delete_range: {key: x}}]}
        response: {header: {revision: $rev}, responses: [{response_delete_range: {deleted: 0}}]}

  - name: only-one-branch
    doc: Only the operations of the chosen branch are executed and have responses [rpc.proto, TxnRequest.success, failure]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - call: KV/Txn
        request:
          compare: [{key: a, target: VERSION, result: EQUAL, version: 9}]
          success: [{request_put: {key: yes}}, {request_delete_range: {key: a}}]
          failure: [{request_range: {key: a}}]
        response:
          header: {revision: $rev}
          succeeded: false
          responses: [{response_range: {header: {revision: $rev}, kvs: [{key: a, value: "1"}], count: 1}}]
      - {call: KV/Range, request: {key: yes}, response: {count: 0}}

  - name: range-sees-earlier-put
    doc: Operations see the effects of earlier operations of the same transaction [rpc.proto, TxnRequest.success "processed in order"]
    steps:
      - {put: {a: old}, save: {rev: header.revision}}
      - call: KV/Txn
        request:
          success:
            - request_range: {key: a}
            - request_put: {key: a, value: new}
            - request_range: {key: a}
            - request_delete_range: {key: b, range_end: c}
            - request_range: {key: a, range_end: c, count_only: true}
        response:
          responses:
            - response_range: {kvs: [{value: old, mod_revision: $rev}]}
            - response_put: {}
            - response_range: {kvs: [{value: new, mod_revision: $rev+1, version: 2}]}
            - response_delete_range: {deleted: 0}
            - response_range: {count: 1, kvs: null}

  - name: put-after-delete-of-another
    doc: A delete and a put of different keys share a revision [rpc.proto, KV.Txn]
    steps:
      - {put: {a: "1", b: "2"}, save: {rev: header.revision}}
      - call: KV/Txn
        request:
          success: [{request_delete_range: {key: a, prev_kv: true}}, {request_put: {key: b, value: "3", prev_kv: true}}]
        response:
          header: {revision: $rev+1}
          responses:
            - response_delete_range: {deleted: 1, prev_kvs: [{key: a, value: "1"}]}
            - response_put: {prev_kv: {key: b, value: "2", version: 1}}

  - name: deletes-may-overlap
    doc: Deletes of one transaction may overlap; each key is counted once [etcd checkTxnRequest concerns puts]
    steps:
      - put: {a: "1", b: "2", c: "3"}
      - call: KV/Txn
        request:
          success:
            - request_delete_range: {key: a, range_end: c}
            - request_delete_range: {key: a, range_end: z}
        response: {responses: [{response_delete_range: {deleted: 2}}, {response_delete_range: {deleted: 1}}]}

  - name: same-key-in-both-branches
    doc: The two branches may write the same key [rpc.proto, TxnRequest]
    steps:
      - call: KV/Txn
        request:
          compare: [{key: a, target: VERSION, result: EQUAL, version: 0}]
          success: [{request_put: {key: a, value: yes}}]
          failure: [{request_put: {key: a, value: no}}]
        response: {succeeded: true}
      - call: KV/Txn
        request:
          compare: [{key: a, target: VERSION, result: EQUAL, version: 0}]
          success: [{request_put: {key: a, value: yes}}]
          failure: [{request_put: {key: a, value: no}}]
        response: {succeeded: false}
      - {call: KV/Range, request: {key: a}, response: {kvs: [{value: no, version: 2}]}}

  - name: range-options
    doc: Ranges in transactions have all options of Range [rpc.proto, RequestOp.request_range]
    steps:
      - {put: {a: "3", b: "2", c: "1"}, save: {rev: header.revision}}
      - put: {b: "4"}
      - call: KV/Txn
        request:
          success:
            - request_range: {key: a, range_end: z, limit: 2}
            - request_range: {key: a, range_end: z, keys_only: true}
            - request_range: {key: a, range_end: z, sort_order: DESCEND, sort_target: VALUE}
            - request_range: {key: b, revision: $rev}
        response:
          responses:
            - response_range: {kvs: [{key: a}, {key: b}], count: 3, more: true}
            - response_range: {kvs: {$count: 3, $each: {value: null}}}
            - response_range: {kvs: [{key: b}, {key: a}, {key: c}]}
            - response_range: {kvs: [{value: "2"}]}

  - name: put-options
    doc: Puts in transactions have all options of Put [rpc.proto, RequestOp.request_put]
    steps:
      - {grant: lease, ttl: 60}
      - {put: {a: "1", b: "2"}, lease: $lease}
      - call: KV/Txn
        request:
          success:
            - request_put: {key: a, ignore_value: true}
            - request_put: {key: b, value: "3", ignore_lease: true, prev_kv: true}
            - request_put: {key: c, value: "4", lease: $lease}
        response: {responses: [{response_put: {}}, {response_put: {prev_kv: {key: b, value: "2", lease: $lease}}}, {response_put: {}}]}
      - call: KV/Range
        request: {key: a, range_end: z}
        response:
          kvs:
            - {key: a, value: "1", lease: 0, version: 2}
            - {key: b, value: "3", lease: $lease, version: 2}
            - {key: c, value: "4", lease: $lease, version: 1}

  - name: nested
    doc: A transaction may be an operation of another; all compares use the state before the outer transaction [rpc.proto, RequestOp.request_txn; etcd compareToPath]
    steps:
      - {put: {a: "0"}, save: {rev: header.revision}}
      - call: KV/Txn
        request:
          success:
            - request_put: {key: a, value: "1"}
            - request_txn:
                compare: [{key: a, target: VALUE, result: EQUAL, value: "0"}]
                success: [{request_put: {key: b, value: yes}}]
                failure: [{request_put: {key: b, value: no}}]
            - request_range: {key: b}
        response:
          header: {revision: $rev+1}
          responses:
            - response_put: {header: {revision: $rev+1}}
            - response_txn: {succeeded: true, responses: [{response_put: {header: {revision: $rev+1}}}]}
            - response_range: {kvs: [{value: yes, mod_revision: $rev+1}]}

  - name: nested-takes-its-failure-branch
    doc: An inner transaction whose compare fails executes its failure operations [rpc.proto, RequestOp.request_txn]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - call: KV/Txn
        request:
          success:
            - request_txn:
                compare: [{key: a, target: MOD, result: GREATER, mod_revision: $rev}]
                success: [{request_put: {key: b, value: yes}}]
                failure: [{request_put: {key: b, value: no}}, {request_range: {key: b}}]
        response:
          succeeded: true
          responses: [{response_txn: {succeeded: false, responses: [{response_put: {}}, {response_range: {kvs: [{value: no}]}}]}}]

  - name: nested-three-deep
    doc: Only the limit for operations limits the depth of nested transactions [rpc.proto, RequestOp.request_txn]
    steps:
      - call: KV/Txn
        request:
          success:
            - request_txn:
                success:
                  - request_txn:
                      success: [{request_put: {key: a, value: deep}}]
                  - request_range: {key: a}
        response:
          responses:
            - response_txn:
                succeeded: true
                responses:
                  - response_txn: {succeeded: true, responses: [{response_put: {}}]}
                  - response_range: {kvs: [{value: deep}]}

  - name: nested-read-only
    doc: A nested transaction that only reads generates no revision [data model]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - call: KV/Txn
        request: {success: [{request_txn: {success: [{request_range: {key: a}}]}}]}
        response: {header: {revision: $rev}, responses: [{response_txn: {responses: [{response_range: {count: 1}}]}}]}

  - name: failed-txn-changes-nothing
    doc: If one operation of a transaction is refused, none is executed [api_guarantees, atomicity]
    rows:
      - {row: unknown-lease, bad: {request_put: {key: b, lease: 7777777}}, code: NOT_FOUND}
      - {row: missing-key, bad: {request_put: {key: b, ignore_value: true}}, code: INVALID_ARGUMENT}
      - {row: future-range, bad: {request_range: {key: b, revision: 999999999999}}, code: OUT_OF_RANGE}
      - {row: empty-key, bad: {request_delete_range: {}}, code: INVALID_ARGUMENT}
      - {row: nested, bad: {request_txn: {success: [{request_put: {key: c, lease: 7777777}}]}}, code: NOT_FOUND}
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - call: KV/Txn
        request: {success: [{request_put: {key: a, value: "2"}}, $bad, {request_delete_range: {key: d}}]}
        error: {code: $code}
      - {call: KV/Range, request: {key: a, range_end: z}, response: {header: {revision: $rev}, kvs: [{key: a, value: "1", version: 1}]}}

  - name: errors-only-of-the-chosen-branch
    doc: An operation of the other branch cannot fail because of the store's state [etcd applyTxn checks the path taken]
    steps:
      - put: {a: "1"}
      - call: KV/Txn
        request:
          compare: [{key: a, target: VERSION, result: EQUAL, version: 1}]
          success: [{request_put: {key: a, value: "2"}}]
          failure: [{request_put: {key: b, lease: 7777777}}]
        response: {succeeded: true}

  - name: serializable-read-only
    doc: A read-only transaction whose ranges are all serializable is served from the member's store [rpc.proto, RangeRequest.serializable]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - call: KV/Txn
        request:
          compare: [{key: a, target: VALUE, result: EQUAL, value: "1"}]
          success: [{request_range: {key: a, serializable: true}}]
        response: {succeeded: true, header: {revision: $rev}, responses: [{response_range: {count: 1}}]}

  - name: largest
    doc: 128 operations in each branch are allowed [etcd --max-txn-ops]
    needs: private
    steps:
      - {repeat: 1, steps: [{put: {a: "1"}, save: {rev: header.revision}}]}
      - call: KV/Txn
        request: {success: {$times: 128, $of: {request_put: {key: "k${n}", value: x}}}, failure: {$times: 128, $of: {request_put: {key: "k${n}"}}}}
        response: {succeeded: true, responses: {$count: 128}, header: {revision: $rev+1}}
      - {call: KV/Range, request: {key: k, range_end: l, count_only: true}, response: {count: 128}}

  - name: events-in-order-of-operations
    doc: The events of a transaction come in the order of its operations, with one revision [api_guarantees, watch atomic]
    steps:
      - {put: {z: "0"}, save: {rev: header.revision}}
      - {watch: w, create: {key: "", range_end: {$prefixEnd: ""}}}
      - call: KV/Txn
        request:
          success:
            - request_put: {key: c, value: "1"}
            - request_delete_range: {key: z}
            - request_put: {key: a, value: "2"}
            - request_put: {key: b, value: "3"}
      - events: w
        revision: $rev+1
        list:
          - {type: PUT, kv: {key: c, mod_revision: $rev+1, value: "1"}}
          - {type: DELETE, kv: {key: z, mod_revision: $rev+1}}
          - {type: PUT, kv: {key: a, mod_revision: $rev+1}}
          - {type: PUT, kv: {key: b, mod_revision: $rev+1}}

  - name: lock-idiom
    doc: Only one of two clients that create a key succeeds; the other gets the winner's value [https://etcd.io/docs/v3.6/tutorials/how-to-transactional-write/]
    steps:
      - call: KV/Txn
        request:
          compare: [{key: lock, target: CREATE, result: EQUAL, create_revision: 0}]
          success: [{request_put: {key: lock, value: first}}]
          failure: [{request_range: {key: lock}}]
        response: {succeeded: true}
        save: {rev: header.revision}
      - call: KV/Txn
        request:
          compare: [{key: lock, target: CREATE, result: EQUAL, create_revision: 0}]
          success: [{request_put: {key: lock, value: second}}]
          failure: [{request_range: {key: lock}}]
        response:
          succeeded: false
          header: {revision: $rev}
          responses: [{response_range: {kvs: [{key: lock, value: first, mod_revision: $rev, version: 1}]}}]
