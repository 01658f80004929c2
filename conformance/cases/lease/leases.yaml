# Leases. Sources: [rpc.proto, service Lease]; https://etcd.io/docs/v3.6/learning/api/#lease-api.
area: lease
level: "3.4"
cases:
  - name: grant
    doc: A grant returns an id and the TTL [rpc.proto, LeaseGrantResponse]
    steps:
      - call: Lease/LeaseGrant
        request: {TTL: 60}
        response: {ID: {$gt: 0}, TTL: 60, error: null, header: {revision: {$gt: 0}}}

  - name: grant-chosen-id
    doc: A client may choose the id [rpc.proto, LeaseGrantRequest.ID]
    steps:
      - {call: Lease/LeaseGrant, request: {TTL: 60, ID: 9007199254740993}, response: {ID: 9007199254740993, TTL: 60}}
      - {call: Lease/LeaseTimeToLive, request: {ID: 9007199254740993}, response: {ID: 9007199254740993, grantedTTL: 60}}

  - name: grant-ids-differ
    doc: The server picks an id that is not taken [rpc.proto, LeaseGrantRequest.ID]
    steps:
      - {grant: first, ttl: 60}
      - {call: Lease/LeaseGrant, request: {TTL: 60}, response: {ID: {$ne: $first}}}

  - name: grant-makes-no-revision
    doc: A grant generates no revision [data model]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - {grant: lease, ttl: 60}
      - {call: KV/Put, request: {key: b}, response: {header: {revision: $rev+1}}}

  - name: grant-raises-short-ttl
    doc: A TTL below the minimum, one and a half election timeouts, is raised to it [etcd lessor, minLeaseTTL]
    rows: [{row: one, asked: 1}]
    steps:
      - {call: Lease/LeaseGrant, request: {TTL: $asked}, response: {TTL: {$ge: 2}}, save: {lease: ID, ttl: TTL}}
      - {call: Lease/LeaseTimeToLive, request: {ID: $lease}, response: {grantedTTL: $ttl}}

  - name: grant-no-ttl
    doc: A TTL of zero or less is raised to the minimum [etcd lessor.Grant]
    rows: [{row: zero, asked: 0}, {row: negative, asked: -5}]
    steps:
      - {call: Lease/LeaseGrant, request: {TTL: $asked}, response: {TTL: {$ge: 2}, ID: {$gt: 0}}}

  - name: time-to-live
    doc: LeaseTimeToLive returns the granted and the remaining TTL [rpc.proto, LeaseTimeToLiveResponse]
    steps:
      - {grant: lease, ttl: 1000}
      - call: Lease/LeaseTimeToLive
        request: {ID: $lease}
        response: {ID: $lease, grantedTTL: 1000, TTL: {$ge: 970, $le: 1000}, keys: null}

  - name: time-to-live-keys
    doc: LeaseTimeToLive with keys also returns the keys of the lease [rpc.proto, LeaseTimeToLiveRequest.keys]
    steps:
      - {grant: lease, ttl: 100}
      - {put: {b: "1", a: "2", c: "3"}, lease: $lease}
      - delete: c
      - {call: Lease/LeaseTimeToLive, request: {ID: $lease, keys: true}, response: {keys: {$set: [a, b]}}}
      - {call: Lease/LeaseTimeToLive, request: {ID: $lease}, response: {keys: null}}

  - name: time-to-live-unknown
    doc: LeaseTimeToLive of a missing lease returns TTL -1 and is not an error [rpc.proto, LeaseTimeToLiveResponse.TTL]
    steps:
      - {call: Lease/LeaseTimeToLive, request: {ID: 7777777}, response: {ID: 7777777, TTL: -1, grantedTTL: 0}}

  - name: revoke-deletes-keys
    doc: A revoke deletes all keys of the lease in one revision [rpc.proto, Lease.LeaseRevoke]
    steps:
      - {grant: lease, ttl: 100}
      - {put: {a: "1", b: "2", c: "3"}, lease: $lease, save: {rev: header.revision}}
      - put: {d: "4"}
      - {watch: w, create: {key: a, range_end: z, prev_kv: true}}
      - {call: Lease/LeaseRevoke, request: {ID: $lease}, response: {header: {revision: $rev+2}}}
      - call: KV/Range
        request: {key: a, range_end: z}
        response: {header: {revision: $rev+2}, kvs: [{key: d}], count: 1}
      - expect: w
        response:
          events:
            $count: 3
            $each: {type: DELETE, kv: {mod_revision: $rev+2}, prev_kv: {lease: $lease}}
            $sorted: true

  - name: revoke-without-keys
    doc: Revoking a lease without keys generates no revision [data model]
    steps:
      - {grant: lease, ttl: 100}
      - {put: {a: "1"}, save: {rev: header.revision}}
      - {call: Lease/LeaseRevoke, request: {ID: $lease}, response: {header: {revision: $rev}}}
      - {call: Lease/LeaseTimeToLive, request: {ID: $lease}, response: {TTL: -1}}

  - name: revoke-twice
    doc: A revoked lease no longer exists [rpctypes ErrGRPCLeaseNotFound]
    steps:
      - {grant: lease, ttl: 100}
      - {call: Lease/LeaseRevoke, request: {ID: $lease}}
      - {call: Lease/LeaseRevoke, request: {ID: $lease}, error: {code: NOT_FOUND, message: "etcdserver: requested lease not found"}}

  - name: revoked-id-is-free
    doc: The id of a revoked lease may be granted again; old keys do not belong to it [rpc.proto, LeaseGrantRequest.ID]
    steps:
      - {call: Lease/LeaseGrant, request: {TTL: 100, ID: 424242424242}}
      - {put: {a: "1"}, lease: 424242424242}
      - {call: Lease/LeaseRevoke, request: {ID: 424242424242}}
      - {call: Lease/LeaseGrant, request: {TTL: 100, ID: 424242424242}}
      - {call: Lease/LeaseTimeToLive, request: {ID: 424242424242, keys: true}, response: {keys: null, grantedTTL: 100}}

  - name: moves-to-another-lease
    doc: A put with another lease moves the key to it [rpc.proto, PutRequest.lease]
    steps:
      - {grant: first, ttl: 100}
      - {grant: second, ttl: 100}
      - {put: {a: "1"}, lease: $first}
      - {put: {a: "2"}, lease: $second}
      - {call: Lease/LeaseTimeToLive, request: {ID: $first, keys: true}, response: {keys: null}}
      - {call: Lease/LeaseTimeToLive, request: {ID: $second, keys: true}, response: {keys: [a]}}
      - {call: Lease/LeaseRevoke, request: {ID: $first}}
      - {call: KV/Range, request: {key: a}, response: {kvs: [{value: "2", lease: $second}]}}

  - name: put-again-stays
    doc: After another put with the same lease the key is attached once [rpc.proto, PutRequest.lease]
    steps:
      - {grant: lease, ttl: 100}
      - {put: {a: ["1", "2", "3"]}, lease: $lease}
      - {call: Lease/LeaseTimeToLive, request: {ID: $lease, keys: true}, response: {keys: [a]}}

  - name: list
    doc: LeaseLeases lists the ids of all leases [rpc.proto, LeaseLeasesResponse]
    steps:
      - {grant: first, ttl: 100}
      - {grant: second, ttl: 100}
      - {call: Lease/LeaseLeases, response: {leases: {$has: {ID: $first}}}}
      - {call: Lease/LeaseLeases, response: {leases: {$has: {ID: $second}}}}

  - name: keep-alive
    doc: A keep-alive sets the remaining TTL to the granted one and returns it [rpc.proto, LeaseKeepAliveResponse]
    steps:
      - {grant: lease, ttl: 30}
      - {open: k, method: Lease/LeaseKeepAlive}
      - {sleep: 6000}
      - {send: k, request: {ID: $lease}}
      - {expect: k, response: {ID: $lease, TTL: 30, header: {revision: {$gt: 0}}}}
      - {call: Lease/LeaseTimeToLive, request: {ID: $lease}, response: {TTL: {$ge: 25}, grantedTTL: 30}}

  - name: keep-alive-many
    doc: One stream can renew any number of leases; each request has one response, in order [rpc.proto, Lease.LeaseKeepAlive]
    steps:
      - {grant: first, ttl: 30}
      - {grant: second, ttl: 40}
      - {open: k, method: Lease/LeaseKeepAlive}
      - {send: k, request: {ID: $second}}
      - {send: k, request: {ID: $first}}
      - {send: k, request: {ID: $second}}
      - {expect: k, response: {ID: $second, TTL: 40}}
      - {expect: k, response: {ID: $first, TTL: 30}}
      - {expect: k, response: {ID: $second, TTL: 40}}

  - name: keep-alive-unknown
    doc: The renewal of a missing lease returns TTL 0, and the stream stays open [rpc.proto, LeaseKeepAliveResponse.TTL]
    steps:
      - {grant: lease, ttl: 30}
      - {open: k, method: Lease/LeaseKeepAlive}
      - {send: k, request: {ID: 7777777}}
      - {expect: k, response: {ID: 7777777, TTL: 0}}
      - {send: k, request: {ID: $lease}}
      - {expect: k, response: {ID: $lease, TTL: 30}}

  - name: keep-alive-finish
    doc: The stream ends with OK after the client has ended its side [gRPC]
    steps:
      - {grant: lease, ttl: 30}
      - {open: k, method: Lease/LeaseKeepAlive}
      - {send: k, request: {ID: $lease}}
      - {expect: k, response: {TTL: 30}}
      - {finish: k}
      - {ended: k}

  - name: expiry
    slow: true
    doc: A lease that is not renewed expires after its TTL, not before, and deletes its keys in one revision [https://etcd.io/docs/v3.6/learning/api/#lease-api]
    steps:
      - {call: Lease/LeaseGrant, request: {TTL: 2}, save: {lease: ID}}
      - {put: {a: "1", b: "2"}, lease: $lease, save: {rev: header.revision}}
      - {watch: w, create: {key: a, range_end: z, prev_kv: true}}
      - {silence: w, ms: 1500}
      - expect: w
        within: 6000
        response:
          header: {revision: $rev+1}
          events: [{type: DELETE, kv: {key: a, mod_revision: $rev+1}, prev_kv: {value: "1"}}, {type: DELETE, kv: {key: b, mod_revision: $rev+1}, prev_kv: {value: "2"}}]
      - {call: Lease/LeaseTimeToLive, request: {ID: $lease}, response: {TTL: -1}}
      - {call: KV/Range, request: {key: a, range_end: z}, response: {count: 0}}

  - name: kept-alive-does-not-expire
    slow: true
    doc: A lease that is renewed outlives its TTL [https://etcd.io/docs/v3.6/learning/api/#lease-api]
    steps:
      - {call: Lease/LeaseGrant, request: {TTL: 2}, save: {lease: ID}}
      - {put: {a: "1"}, lease: $lease}
      - {open: k, method: Lease/LeaseKeepAlive}
      - repeat: 4
        steps:
          - {sleep: 900}
          - {send: k, request: {ID: $lease}}
          - {expect: k, response: {TTL: {$ge: 2}}}
      - {call: KV/Range, request: {key: a}, response: {count: 1}}

  - name: detached-key-survives-expiry
    slow: true
    doc: A key that was put again without the lease outlives it [rpc.proto, PutRequest.lease]
    steps:
      - {call: Lease/LeaseGrant, request: {TTL: 2}, save: {lease: ID}}
      - {put: {a: "1", b: "1"}, lease: $lease}
      - put: {a: "2"}
      - {call: Lease/LeaseTimeToLive, eventually: 8000, request: {ID: $lease}, response: {TTL: -1}}
      - {call: KV/Range, eventually: 3000, request: {key: a, range_end: z}, response: {kvs: [{key: a, value: "2", lease: 0}], count: 1}}
