# Status, alarms, hashes, defragmentation. Sources: [rpc.proto, service Maintenance];
# https://etcd.io/docs/v3.6/op-guide/maintenance/.
area: maintenance
level: "3.4"
cases:
  - name: status
    doc: Status returns version, sizes, leader, term and indexes [rpc.proto, StatusResponse]
    steps:
      - call: Maintenance/Status
        response:
          header: {cluster_id: {$gt: 0}, member_id: {$gt: 0}, revision: {$gt: 0}, raft_term: {$gt: 0}}
          version: {$match: '^3\.[0-9]+\.[0-9]+$'}
          dbSize: {$gt: 0}
          leader: {$gt: 0}
          raftIndex: {$gt: 0}
          raftTerm: {$gt: 0}
          raftAppliedIndex: {$gt: 0}
          errors: null
          isLearner: null

  - name: status-version-is-semver
    doc: The version is a plain semantic version, from which Kubernetes derives the server's features [kubernetes feature_support_checker.go]
    steps:
      - call: Maintenance/Status
        response: {version: {$match: '^(0|[1-9][0-9]*)\.(0|[1-9][0-9]*)\.(0|[1-9][0-9]*)$'}}

  - name: status-indexes-grow
    doc: A write increases the raft index, and the applied index follows [rpc.proto, StatusResponse.raftIndex]
    steps:
      - {call: Maintenance/Status, save: {index: raftIndex, applied: raftAppliedIndex}}
      - put: {a: ["1", "2", "3"]}
      - {call: Maintenance/Status, eventually: 2000, response: {raftIndex: {$ge: $index+3}, raftAppliedIndex: {$ge: $applied+3}}}

  - name: status-sizes
    doc: dbSizeInUse is the used part of dbSize [rpc.proto, StatusResponse.dbSizeInUse]
    steps:
      - {repeat: 50, steps: [{call: KV/Put, request: {key: "k${i}", value: {$repeat: x, $count: 4096}}}]}
      - {call: Maintenance/Status, eventually: 4000, save: {size: dbSize}, response: {dbSize: {$gt: 0}, dbSizeInUse: {$gt: 0}}}
      - {call: Maintenance/Status, response: {dbSizeInUse: {$le: $size}}}

  - name: status-of-36
    doc: Since 3.6 Status also returns the storage version and the quota [rpc.proto, StatusResponse.storageVersion, dbSizeQuota]
    level: "3.6"
    steps:
      - call: Maintenance/Status
        response: {storageVersion: {$match: '^3\.[0-9]+\.0$'}, dbSizeQuota: {$gt: 0}}

  - name: alarm-none
    doc: A healthy store has no alarms [rpc.proto, AlarmResponse]
    needs: private
    steps:
      - {call: Maintenance/Alarm, request: {action: GET}, response: {alarms: null}}
      - {call: Maintenance/Alarm, request: {action: GET, alarm: NOSPACE}, response: {alarms: null}}

  - name: alarm-raise-and-clear
    doc: An alarm can be raised, listed and cleared; clearing returns the cleared alarm [rpc.proto, AlarmRequest]
    needs: private
    steps:
      - {call: Maintenance/Status, save: {member: header.member_id}}
      - {call: Maintenance/Alarm, request: {action: ACTIVATE, memberID: $member, alarm: NOSPACE}, response: {alarms: [{memberID: $member, alarm: NOSPACE}]}}
      - {call: Maintenance/Alarm, request: {action: GET}, response: {alarms: [{memberID: $member, alarm: NOSPACE}]}}
      - {call: Maintenance/Alarm, request: {action: DEACTIVATE, memberID: $member, alarm: NOSPACE}, response: {alarms: [{memberID: $member, alarm: NOSPACE}]}}
      - {call: Maintenance/Alarm, request: {action: GET}, response: {alarms: null}}

  - name: alarm-clear-of-none
    doc: Clearing an alarm that is not raised returns no alarm and is not an error [etcd alarmStore.Deactivate]
    needs: private
    steps:
      - {call: Maintenance/Status, save: {member: header.member_id}}
      - {call: Maintenance/Alarm, request: {action: DEACTIVATE, memberID: $member, alarm: NOSPACE}, response: {alarms: null}}

  - name: alarm-nospace-refuses-writes
    doc: While NOSPACE is raised, puts are refused, but reads, deletes and compactions work [https://etcd.io/docs/v3.6/op-guide/maintenance/#space-quota]
    needs: private
    steps:
      - {put: {a: "1", b: "2"}, save: {rev: header.revision}}
      - {grant: lease, ttl: 60}
      - {call: Maintenance/Status, save: {member: header.member_id}}
      - {call: Maintenance/Alarm, request: {action: ACTIVATE, memberID: $member, alarm: NOSPACE}}
      - {call: KV/Put, request: {key: c}, error: {code: RESOURCE_EXHAUSTED, message: "etcdserver: mvcc: database space exceeded"}}
      - {call: KV/Txn, request: {success: [{request_put: {key: c}}]}, error: {code: RESOURCE_EXHAUSTED, message: "etcdserver: mvcc: database space exceeded"}}
      - {call: Lease/LeaseGrant, request: {TTL: 60}, error: {code: RESOURCE_EXHAUSTED, message: "etcdserver: mvcc: database space exceeded"}}
      - {call: KV/Range, request: {key: a}, response: {count: 1}}
      - {call: KV/Txn, request: {success: [{request_range: {key: a}}]}, response: {succeeded: true}}
      - {call: KV/DeleteRange, request: {key: a}, response: {deleted: 1}}
      - {call: KV/Txn, request: {success: [{request_delete_range: {key: b}}]}, response: {responses: [{response_delete_range: {deleted: 1}}]}}
      - {call: KV/Compact, request: {revision: $rev}}
      - {call: Lease/LeaseRevoke, request: {ID: $lease}}
      - {call: Maintenance/Alarm, request: {action: DEACTIVATE, memberID: $member, alarm: NOSPACE}}
      - {call: KV/Put, request: {key: c}, response: {header: {revision: $rev+3}}}

  - name: alarm-in-status
    doc: Status lists the alarms of the member among its errors [rpc.proto, StatusResponse.errors]
    needs: private
    steps:
      - {call: Maintenance/Status, save: {member: header.member_id}}
      - {call: Maintenance/Alarm, request: {action: ACTIVATE, memberID: $member, alarm: NOSPACE}}
      - {call: Maintenance/Status, response: {errors: {$has: {$contains: NOSPACE}}}}
      - {call: Maintenance/Alarm, request: {action: DEACTIVATE, memberID: $member, alarm: NOSPACE}}
      - {call: Maintenance/Status, response: {errors: null}}

  - name: alarm-corrupt-refuses-all
    doc: While CORRUPT is raised, the store returns DATA_LOSS "corrupt cluster" to reads and writes [rpctypes ErrGRPCCorrupt]
    needs: fresh
    steps:
      - {call: Maintenance/Status, save: {member: header.member_id}}
      - {call: Maintenance/Alarm, request: {action: ACTIVATE, memberID: $member, alarm: CORRUPT}}
      - {call: KV/Put, request: {key: c}, error: {code: DATA_LOSS, message: "etcdserver: corrupt cluster"}}
      - {call: KV/Txn, request: {success: [{request_put: {key: c}}]}, error: {code: DATA_LOSS, message: "etcdserver: corrupt cluster"}}
      - {call: Lease/LeaseGrant, request: {TTL: 60}, error: {code: DATA_LOSS, message: "etcdserver: corrupt cluster"}}
      - {call: Maintenance/Alarm, request: {action: DEACTIVATE, memberID: $member, alarm: CORRUPT}}
      - {call: KV/Put, request: {key: c}}

  - name: defragment
    doc: Defragment returns OK and changes no key and no revision [rpc.proto, Maintenance.Defragment]
    needs: private
    steps:
      - {put: {a: ["1", "2"]}, save: {rev: header.revision}}
      - {call: Maintenance/Defragment, timeout: 30000}
      - {call: KV/Range, request: {key: a}, response: {header: {revision: $rev}, kvs: [{value: "2", version: 2}]}}
      - {call: KV/Range, request: {key: a, revision: $rev-1}, response: {kvs: [{value: "1"}]}}

  - name: hash
    doc: Hash is a hash of the store's contents, for tests [rpc.proto, Maintenance.Hash]
    steps:
      - {call: Maintenance/Hash, response: {hash: {$gt: 0}, header: {revision: {$gt: 0}}}}

  - name: hash-kv
    doc: HashKV of a revision is always the same, on every member [rpc.proto, Maintenance.HashKV]
    steps:
      - {put: {a: ["1", "2"]}, save: {rev: header.revision}}
      - {call: Maintenance/HashKV, request: {revision: $rev}, save: {hash: hash}, response: {hash: {$gt: 0}}}
      - {call: Maintenance/HashKV, request: {revision: $rev}, response: {hash: $hash}}
      - {call: Maintenance/HashKV, eventually: 2000, endpoint: other, request: {revision: $rev}, response: {hash: $hash}}

  - name: hash-kv-of-a-compacted-revision
    doc: A revision keeps its hash when it is compacted [etcd 3.7, TestVerifyHashKVAfterCompactAndDefrag]
    needs: private
    level: "3.7"
    steps:
      - {put: {a: ["1", "2"], b: "1"}}
      - {call: KV/DeleteRange, request: {key: b}, save: {rev: header.revision}}
      - {put: {a: "3"}}
      - call: Maintenance/HashKV
        request: {revision: $rev}
        save: {hash: hash, compacted: compact_revision}
      - {call: KV/Compact, request: {revision: $rev, physical: true}}
      - call: Maintenance/HashKV
        request: {revision: $rev}
        response: {hash: $hash, compact_revision: $compacted, hash_revision: $rev}

  - name: downgrade-errors
    doc: A downgrade target must be a version, one minor below [rpctypes ErrGRPCWrongDowngradeVersionFormat, ErrGRPCInvalidDowngradeTargetVersion]
    level: "3.6"
    rows:
      - {row: format, target: abc, text: "etcdserver: wrong downgrade target version format"}
      - {row: too-low, target: "3.1.0", text: "etcdserver: invalid downgrade target version"}
    steps:
      - {call: Maintenance/Downgrade, request: {action: VALIDATE, version: $target}, error: {code: INVALID_ARGUMENT, message: $text}}

  - name: downgrade-cancel-of-none
    doc: Cancelling a downgrade when there is none succeeds [etcd EtcdServer.downgradeCancel]
    level: "3.7"
    needs: private
    steps:
      - {call: Maintenance/Downgrade, request: {action: CANCEL}, response: {version: "3.7"}}

  - name: downgrade-enable-and-cancel
    doc: Status shows an enabled downgrade until it is cancelled [rpc.proto, DowngradeRequest, StatusResponse.downgradeInfo]
    level: "3.7"
    needs: private
    steps:
      - {call: Maintenance/Downgrade, request: {action: VALIDATE, version: "3.6.2"}, response: {version: "3.7"}}
      - {call: Maintenance/Status, response: {downgradeInfo: {enabled: false}}}
      - {call: Maintenance/Downgrade, request: {action: ENABLE, version: "3.6"}, response: {version: "3.7"}}
      - {call: Maintenance/Downgrade, request: {action: ENABLE, version: "3.6"}, error: {code: FAILED_PRECONDITION, message: "etcdserver: cluster has a downgrade job in progress"}}
      - {call: Maintenance/Status, response: {downgradeInfo: {enabled: true, targetVersion: "3.6.0"}}}
      - {call: Maintenance/Downgrade, request: {action: CANCEL}}
      - {call: Maintenance/Status, response: {downgradeInfo: {enabled: false}}}
