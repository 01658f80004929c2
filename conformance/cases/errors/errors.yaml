# Error codes and messages. Clients compare the messages exactly. Source: etcd api/v3rpc/rpctypes/error.go.
area: errors
level: "3.4"
cases:
  - name: key-not-provided
    doc: ErrGRPCEmptyKey, INVALID_ARGUMENT "key is not provided" [rpctypes]
    rows:
      - {row: range, method: KV/Range, request: {}}
      - {row: range-with-end, method: KV/Range, request: {range_end: z}}
      - {row: put, method: KV/Put, request: {value: x}}
      - {row: delete, method: KV/DeleteRange, request: {}}
      - {row: delete-with-end, needs: private, method: KV/DeleteRange, request: {range_end: z}}
      - {row: txn-put, method: KV/Txn, request: {success: [{request_put: {value: x}}]}}
      - {row: txn-range-in-failure, method: KV/Txn, request: {failure: [{request_range: {}}]}}
      - {row: txn-compare, method: KV/Txn, request: {compare: [{target: VERSION, version: 0}]}}
      - {row: txn-nested, method: KV/Txn, request: {success: [{request_txn: {success: [{request_delete_range: {}}]}}]}}
    vars: {code: INVALID_ARGUMENT, text: "etcdserver: key is not provided"}
    steps:
      - {call: $method, request: $request, error: {code: $code, message: $text}}

  - name: value-provided
    doc: ErrGRPCValueProvided, INVALID_ARGUMENT "value is provided" [rpctypes]
    rows:
      - {row: put, method: KV/Put, request: {key: a, value: x, ignore_value: true}}
      - {row: txn, method: KV/Txn, request: {success: [{request_put: {key: a, value: x, ignore_value: true}}]}}
    vars: {code: INVALID_ARGUMENT, text: "etcdserver: value is provided"}
    steps:
      - {call: $method, request: $request, error: {code: $code, message: $text}}

  - name: lease-provided
    doc: ErrGRPCLeaseProvided, INVALID_ARGUMENT "lease is provided" [rpctypes]
    rows:
      - {row: put, method: KV/Put, request: {key: a, lease: 5, ignore_lease: true}}
      - {row: txn, method: KV/Txn, request: {success: [{request_put: {key: a, lease: 5, ignore_lease: true}}]}}
    vars: {code: INVALID_ARGUMENT, text: "etcdserver: lease is provided"}
    steps:
      - {call: $method, request: $request, error: {code: $code, message: $text}}

  - name: key-not-found
    doc: ErrGRPCKeyNotFound, INVALID_ARGUMENT "key not found" [rpctypes]
    rows:
      - {row: ignore-value, method: KV/Put, request: {key: a, ignore_value: true}}
      - {row: ignore-lease, method: KV/Put, request: {key: a, value: x, ignore_lease: true}}
      - {row: txn, method: KV/Txn, request: {success: [{request_put: {key: a, ignore_value: true}}]}}
    vars: {code: INVALID_ARGUMENT, text: "etcdserver: key not found"}
    steps:
      - {call: $method, request: $request, error: {code: $code, message: $text}}

  - name: lease-not-found
    doc: ErrGRPCLeaseNotFound, NOT_FOUND "requested lease not found" [rpctypes]
    rows:
      - {row: put, method: KV/Put, request: {key: a, lease: 7777777}}
      - {row: txn, method: KV/Txn, request: {success: [{request_put: {key: a, lease: 7777777}}]}}
      - {row: revoke, method: Lease/LeaseRevoke, request: {ID: 7777777}}
      - {row: revoke-none, method: Lease/LeaseRevoke, request: {}}
    vars: {code: NOT_FOUND, text: "etcdserver: requested lease not found"}
    steps:
      - {call: $method, request: $request, error: {code: $code, message: $text}}

  - name: lease-exists
    doc: ErrGRPCLeaseExist, FAILED_PRECONDITION "lease already exists" [rpctypes]
    vars: {code: FAILED_PRECONDITION, text: "etcdserver: lease already exists", method: Lease/LeaseGrant, request: {TTL: 60, ID: 515151515151}}
    steps:
      - {call: Lease/LeaseGrant, request: {TTL: 60, ID: 515151515151}}
      - {call: $method, request: $request, error: {code: $code, message: $text}}

  - name: lease-ttl-too-large
    doc: ErrGRPCLeaseTTLTooLarge, OUT_OF_RANGE "too large lease TTL", above 9,000,000,000 s [rpctypes; lease.MaxLeaseTTL]
    rows:
      - {row: one-above, method: Lease/LeaseGrant, request: {TTL: 9000000001}}
      - {row: largest, method: Lease/LeaseGrant, request: {TTL: 9223372036854775807}}
    vars: {code: OUT_OF_RANGE, text: "etcdserver: too large lease TTL"}
    steps:
      - {call: $method, request: $request, error: {code: $code, message: $text}}

  - name: duplicate-key
    doc: ErrGRPCDuplicateKey, INVALID_ARGUMENT "duplicate key given in txn request" [rpctypes]
    rows:
      - {row: two-puts, method: KV/Txn, request: {success: [{request_put: {key: a}}, {request_put: {key: a}}]}}
      - {row: in-failure, method: KV/Txn, request: {failure: [{request_put: {key: a}}, {request_put: {key: a}}]}}
      - {row: put-and-delete, method: KV/Txn, request: {success: [{request_put: {key: a}}, {request_delete_range: {key: a}}]}}
      - {row: delete-and-put, method: KV/Txn, request: {success: [{request_delete_range: {key: a}}, {request_put: {key: a}}]}}
      - {row: put-in-deleted-range, method: KV/Txn, request: {success: [{request_put: {key: b}}, {request_delete_range: {key: a, range_end: c}}]}}
      - {row: nested, method: KV/Txn, request: {success: [{request_put: {key: a}}, {request_txn: {success: [{request_put: {key: a}}]}}]}}
      - {row: nested-failure, method: KV/Txn, request: {success: [{request_put: {key: a}}, {request_txn: {failure: [{request_put: {key: a}}]}}]}}
      - {row: nested-delete, method: KV/Txn, request: {success: [{request_put: {key: a}}, {request_txn: {success: [{request_delete_range: {key: a}}]}}]}}
    vars: {code: INVALID_ARGUMENT, text: "etcdserver: duplicate key given in txn request"}
    steps:
      - {call: $method, request: $request, error: {code: $code, message: $text}}

  - name: too-many-operations
    doc: ErrGRPCTooManyOps, INVALID_ARGUMENT "too many operations in txn request", above 128 [rpctypes; --max-txn-ops]
    rows:
      - {row: success, method: KV/Txn, request: {success: {$times: 129, $of: {request_put: {key: "k${n}"}}}}}
      - {row: failure, method: KV/Txn, request: {failure: {$times: 129, $of: {request_range: {key: a}}}}}
      - {row: compare, method: KV/Txn, request: {compare: {$times: 129, $of: {key: a, target: VERSION, version: 0}}}}
      - {row: nested, method: KV/Txn, request: {success: [{request_txn: {success: {$times: 128, $of: {request_put: {key: "k${n}"}}}}}]}}
    vars: {code: INVALID_ARGUMENT, text: "etcdserver: too many operations in txn request"}
    steps:
      - {call: $method, request: $request, error: {code: $code, message: $text}}

  - name: future-revision
    doc: ErrGRPCFutureRev, OUT_OF_RANGE "required revision is a future revision" [rpctypes]
    rows:
      - {row: range, method: KV/Range, request: {key: a, revision: 999999999999}}
      - {row: range-count, method: KV/Range, request: {key: a, range_end: z, count_only: true, revision: 999999999999}}
      - {row: range-serializable, method: KV/Range, request: {key: a, serializable: true, revision: 999999999999}}
      - {row: txn, method: KV/Txn, request: {success: [{request_range: {key: a, revision: 999999999999}}]}}
      - {row: compact, needs: private, method: KV/Compact, request: {revision: 999999999999}}
      - {row: hash, method: Maintenance/HashKV, request: {revision: 999999999999}}
    vars: {code: OUT_OF_RANGE, text: "etcdserver: mvcc: required revision is a future revision"}
    steps:
      - {call: $method, request: $request, error: {code: $code, message: $text}}

  - name: compacted-revision
    doc: ErrGRPCCompacted, OUT_OF_RANGE "required revision has been compacted" [rpctypes]
    needs: private
    rows:
      - {row: range, method: KV/Range, request: {key: a, revision: $rev-1}}
      - {row: range-count, method: KV/Range, request: {key: a, range_end: z, count_only: true, revision: $rev-1}}
      - {row: range-keys, method: KV/Range, request: {key: a, range_end: z, keys_only: true, revision: $rev-1}}
      - {row: range-missing-key, method: KV/Range, request: {key: x, revision: $rev-1}}
      - {row: range-limit, method: KV/Range, request: {key: a, range_end: z, limit: 1, revision: $rev-1}}
      - {row: range-serializable, method: KV/Range, request: {key: a, serializable: true, revision: $rev-1}}
      - {row: txn, method: KV/Txn, request: {success: [{request_range: {key: a, revision: $rev-1}}]}}
      - {row: compact, method: KV/Compact, request: {revision: $rev}}
      - {row: hash, method: Maintenance/HashKV, request: {revision: $rev-1}}
    vars: {code: OUT_OF_RANGE, text: "etcdserver: mvcc: required revision has been compacted"}
    steps:
      - {put: {a: ["1", "2", "3"]}, save: {rev: header.revision}}
      - {compact: $rev, physical: true}
      - {call: $method, request: $request, error: {code: $code, message: $text}}

  - name: member-not-found
    doc: ErrGRPCMemberNotFound, NOT_FOUND "member not found" [rpctypes]
    needs: private
    rows:
      - {row: remove, method: Cluster/MemberRemove, request: {ID: 12345}}
      - {row: update, method: Cluster/MemberUpdate, request: {ID: 12345, peerURLs: ["http://127.0.0.1:1"]}}
      - {row: promote, method: Cluster/MemberPromote, request: {ID: 12345}}
    vars: {code: NOT_FOUND, text: "etcdserver: member not found"}
    steps:
      - {call: $method, request: $request, error: {code: $code, message: $text}}

  - name: member-bad-urls
    doc: ErrGRPCMemberBadURLs, INVALID_ARGUMENT "given member URLs are invalid" [rpctypes]
    needs: private
    rows:
      - {row: add-none, method: Cluster/MemberAdd, request: {peerURLs: []}}
      - {row: add-no-scheme, method: Cluster/MemberAdd, request: {peerURLs: ["127.0.0.1:2380"]}}
      - {row: add-no-port, method: Cluster/MemberAdd, request: {peerURLs: ["http://127.0.0.1"]}}
      - {row: add-with-path, method: Cluster/MemberAdd, request: {peerURLs: ["http://127.0.0.1:2380/path"]}}
      - {row: add-with-slash, method: Cluster/MemberAdd, request: {peerURLs: ["http://127.0.0.1:2380/"]}}
      - {row: add-bad-scheme, method: Cluster/MemberAdd, request: {peerURLs: ["ftp://127.0.0.1:2380"]}}
    vars: {code: INVALID_ARGUMENT, text: "etcdserver: given member URLs are invalid"}
    steps:
      - {call: $method, request: $request, error: {code: $code, message: $text}}

  - name: not-a-learner
    doc: ErrGRPCMemberNotLearner, FAILED_PRECONDITION "can only promote a learner member" [rpctypes]
    needs: private
    vars: {code: FAILED_PRECONDITION, text: "etcdserver: can only promote a learner member", method: Cluster/MemberPromote, request: {ID: $member}}
    steps:
      - {call: Maintenance/Status, save: {member: header.member_id}}
      - {call: $method, request: $request, error: {code: $code, message: $text}}

  - name: bad-leader-transferee
    doc: ErrGRPCBadLeaderTransferee, FAILED_PRECONDITION "bad leader transferee" [rpctypes]
    needs: [single, private]
    vars: {code: FAILED_PRECONDITION, text: "etcdserver: bad leader transferee", method: Maintenance/MoveLeader, request: {targetID: 12345}}
    steps:
      - {call: $method, request: $request, error: {code: $code, message: $text}}

  - name: request-too-large
    doc: ErrGRPCRequestTooLarge, INVALID_ARGUMENT "request is too large", above 1.5 MiB [rpctypes; --max-request-bytes]
    vars: {code: INVALID_ARGUMENT, text: "etcdserver: request is too large", method: KV/Put, request: {key: a, value: {$repeat: x, $count: 1600000}}}
    steps:
      - {call: $method, request: $request, error: {code: $code, message: $text}}

  - name: unknown-method
    doc: An unknown method or service is UNIMPLEMENTED, with grpc-go's text [gRPC status codes; grpc-go Server.handleStream]
    rows:
      - {row: method, method: KV/NoSuchMethod, text: "unknown method NoSuchMethod for service etcdserverpb.KV"}
      - {row: service, method: NoSuchService/Range, text: "unknown service etcdserverpb.NoSuchService"}
    vars: {code: UNIMPLEMENTED, request: {}}
    steps:
      - {call: $method, request: $request, error: {code: $code, message: $text}}

  - name: errors-change-nothing
    doc: A refused request does not change the revision [api_guarantees, atomicity]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - {call: KV/Put, request: {}, error: {code: INVALID_ARGUMENT}}
      - {call: KV/Txn, request: {success: [{request_put: {key: a}}, {request_put: {key: a}}]}, error: {code: INVALID_ARGUMENT}}
      - {call: Lease/LeaseRevoke, request: {ID: 7777777}, error: {code: NOT_FOUND}}
      - {call: KV/Range, request: {key: a}, response: {header: {revision: $rev}, kvs: [{version: 1}]}}
