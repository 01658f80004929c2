# Locks. Sources: [v3lock.proto, service Lock]; [concurrency] etcd's client/v3/concurrency, which the service runs.
area: lock
level: "3.4"
cases:
  - name: lock-and-unlock
    doc: A lock is a key under the lock's name, with the lease's number in hexadecimal; an unlock deletes it [concurrency, Mutex]
    steps:
      - {call: Lease/LeaseGrant, request: {TTL: 60, ID: 511}}
      - {call: Lock/Lock, request: {name: a, lease: 511}, response: {key: a/1ff, header: {revision: {$gt: 0}}}, save: {key: key}}
      - {call: KV/Range, request: {key: a/1ff}, response: {kvs: [{key: $key, value: null, lease: 511, version: 1}]}}
      - {call: Lock/Unlock, request: {key: $key}, response: {header: {revision: {$gt: 0}}}}
      - {call: KV/Range, request: {key: a/1ff}, response: {count: 0}}
      - {call: Lease/LeaseRevoke, request: {ID: 511}}

  - name: lock-revision
    doc: The header of the response names the revision that made the key, which fences what the holder does [concurrency, Mutex.Header]
    steps:
      - {grant: lease, ttl: 60}
      - {call: Lock/Lock, request: {name: a, lease: $lease}, save: {key: key, rev: header.revision}}
      - {call: KV/Range, request: {key: $key}, response: {kvs: [{create_revision: $rev}]}}

  - name: lock-twice
    doc: A lease that holds the lock gets it again at once [concurrency, Mutex.Lock]
    steps:
      - {grant: lease, ttl: 60}
      - {call: Lock/Lock, request: {name: a, lease: $lease}, save: {key: key}}
      - {call: Lock/Lock, request: {name: a, lease: $lease}, response: {key: $key}}

  - name: lock-without-lease
    doc: Without a lease the server grants one of 60 seconds [v3lock.proto, LockRequest.lease]
    steps:
      - {call: Lock/Lock, request: {name: a}, save: {key: key}}
      - {call: KV/Range, request: {key: $key}, response: {kvs: [{lease: {$gt: 0}}]}, save: {lease: kvs.0.lease}}
      - {call: Lease/LeaseTimeToLive, request: {ID: $lease}, response: {grantedTTL: 60}}
      - {call: Lease/LeaseRevoke, request: {ID: $lease}}

  - name: waits-for-unlock
    doc: A lock that is held is waited for [v3lock.proto, Lock.Lock]
    steps:
      - {grant: first, ttl: 60}
      - {grant: second, ttl: 60}
      - {call: Lock/Lock, request: {name: a, lease: $first}, save: {key: key}}
      - {open: w, method: Lock/Lock, request: {name: a, lease: $second}}
      - finish: w
      - {silence: w, ms: 100}
      - {call: Lock/Unlock, request: {key: $key}}
      - {expect: w, response: {key: {$ne: $key}, header: {revision: {$gt: 0}}}}
      - ended: w

  - name: waits-for-the-end-of-the-lease
    doc: A lock is free when the holder's lease is revoked [v3lock.proto, LockRequest.lease]
    steps:
      - {grant: first, ttl: 60}
      - {grant: second, ttl: 60}
      - {call: Lock/Lock, request: {name: a, lease: $first}}
      - {open: w, method: Lock/Lock, request: {name: a, lease: $second}}
      - finish: w
      - {call: KV/Range, request: {key: a/, range_end: a0}, response: {count: 2}, eventually: 5000}
      - {call: Lease/LeaseRevoke, request: {ID: $first}}
      - {expect: w, response: {header: {revision: {$gt: 0}}}}
      - ended: w

  - name: served-in-order
    doc: Waiting clients get the lock in the order of their keys' create revisions [concurrency, waitDeletes]
    steps:
      - {grant: first, ttl: 60}
      - {grant: second, ttl: 60}
      - {grant: third, ttl: 60}
      - {call: Lock/Lock, request: {name: a, lease: $first}, save: {key: key}}
      - {open: b, method: Lock/Lock, request: {name: a, lease: $second}}
      - finish: b
      - {call: KV/Range, request: {key: a/, range_end: a0}, response: {count: 2}, eventually: 5000}
      - {open: c, method: Lock/Lock, request: {name: a, lease: $third}}
      - finish: c
      - {call: KV/Range, request: {key: a/, range_end: a0}, response: {count: 3}, eventually: 5000}
      - {call: Lock/Unlock, request: {key: $key}}
      - {expect: b, save: {key: key}}
      - {silence: c, ms: 100}
      - {call: Lock/Unlock, request: {key: $key}}
      - expect: c

  - name: lease-ends-while-waiting
    doc: A client whose lease is revoked while it waits gets an error when its turn comes [concurrency, ErrSessionExpired]
    level: "3.5"
    steps:
      - {grant: first, ttl: 60}
      - {grant: second, ttl: 60}
      - {call: Lock/Lock, request: {name: a, lease: $first}, save: {key: key}}
      - {open: w, method: Lock/Lock, request: {name: a, lease: $second}}
      - finish: w
      - {call: KV/Range, request: {key: a/, range_end: a0}, response: {count: 2}, eventually: 5000}
      - {call: Lease/LeaseRevoke, request: {ID: $second}}
      - {call: Lock/Unlock, request: {key: $key}}
      - {ended: w, error: {code: UNKNOWN, message: "mutex: session is expired"}}

  - name: cancelled-while-waiting
    doc: A client that disconnects while it waits leaves no key behind [concurrency, Mutex.Lock]
    steps:
      - {grant: first, ttl: 60}
      - {grant: second, ttl: 60}
      - {call: Lock/Lock, request: {name: a, lease: $first}, save: {key: key}}
      - {open: w, method: Lock/Lock, request: {name: a, lease: $second}}
      - finish: w
      - {call: KV/Range, request: {key: a/, range_end: a0}, response: {count: 2}, eventually: 5000}
      - cancel: w
      - {call: KV/Range, request: {key: a/, range_end: a0}, response: {kvs: [{key: $key}]}, eventually: 5000}

  - name: names-are-apart
    doc: Locks whose names share a prefix are independent [concurrency, NewMutex]
    steps:
      - {grant: first, ttl: 60}
      - {grant: second, ttl: 60}
      - {call: Lock/Lock, request: {name: a, lease: $first}}
      - {call: Lock/Lock, request: {name: ab, lease: $second}}

  - name: unknown-lease
    doc: A lock with a missing lease fails with the code UNKNOWN [concurrency, Mutex.Lock]
    steps:
      - {call: Lock/Lock, request: {name: a, lease: 7777777}, error: {code: UNKNOWN, message: "etcdserver: requested lease not found"}}

  - name: unlock-errors
    doc: Unlocking a missing key succeeds, and an unlock without a key fails [rpc.proto, KV.DeleteRange]
    steps:
      - {call: Lock/Unlock, request: {key: nothing}, response: {header: {revision: {$gt: 0}}}}
      - {call: Lock/Unlock, request: {}, error: {code: UNKNOWN, message: "etcdserver: key is not provided"}}

  - name: fencing
    doc: A write that compares the lock's key succeeds only while the lock is held [v3lock.proto, LockResponse.key]
    rows:
      - {row: unlocked, method: Lock/Unlock, request: {key: $key}}
      - {row: lease-ended, method: Lease/LeaseRevoke, request: {ID: $lease}}
    vars: {write: {compare: [{key: $key, target: CREATE, create_revision: $rev}], success: [{request_put: {key: data}}]}}
    steps:
      - {grant: lease, ttl: 60}
      - {call: Lock/Lock, request: {name: a, lease: $lease}, save: {key: key, rev: header.revision}}
      - {call: KV/Txn, request: $write, response: {succeeded: true}}
      - {call: $method, request: $request}
      - {call: KV/Txn, request: $write, response: {succeeded: null}}

  - name: held-by-a-client-library
    doc: Any older key under the name holds the lock, so the service and client libraries exclude each other [concurrency, Mutex]
    steps:
      - {put: {a/other: ""}}
      - {grant: lease, ttl: 60}
      - {open: w, method: Lock/Lock, request: {name: a, lease: $lease}}
      - finish: w
      - {call: KV/Range, request: {key: a/, range_end: a0}, response: {count: 2}, eventually: 5000}
      - {put: {a/other: changed}}
      - {silence: w, ms: 100}
      - {delete: a/other, save: {rev: header.revision}}
      - {expect: w, response: {header: {revision: $rev}}}

  - name: waiter-in-between-leaves
    doc: The last in line goes on waiting for the holder when the key between them is deleted [concurrency, waitDeletes]
    steps:
      - {put: {a/holder: "", a/between: ""}}
      - {grant: lease, ttl: 60}
      - {open: w, method: Lock/Lock, request: {name: a, lease: $lease}}
      - finish: w
      - {call: KV/Range, request: {key: a/, range_end: a0}, response: {count: 3}, eventually: 5000}
      - {delete: a/between}
      - {silence: w, ms: 100}
      - {delete: a/holder, save: {rev: header.revision}}
      - {expect: w, response: {header: {revision: $rev}}}
