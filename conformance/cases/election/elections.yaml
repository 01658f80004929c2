# Elections. Sources: [v3election.proto, service Election]; [concurrency] etcd's client/v3/concurrency, which the service runs.
area: election
level: "3.4"
cases:
  - name: campaign
    doc: The first candidate leads at once; its key has the proclamation [v3election.proto, Election.Campaign]
    steps:
      - {call: Lease/LeaseGrant, request: {TTL: 60, ID: 767}}
      - call: Election/Campaign
        request: {name: a, lease: 767, value: one}
        response: {leader: {name: a, key: a/2ff, lease: 767, rev: {$gt: 0}}, header: {revision: {$gt: 0}}}
        save: {key: leader.key, rev: leader.rev, header: header.revision}
      - {call: KV/Range, request: {key: $key}, response: {kvs: [{value: one, lease: 767, create_revision: $rev, mod_revision: $header}]}}
      - {call: Election/Leader, request: {name: a}, response: {kv: {key: $key, value: one, create_revision: $rev}}}
      - {call: Lease/LeaseRevoke, request: {ID: 767}}

  - name: no-leader
    doc: Leader of an election without candidates is an error [v3election.proto, Election.Leader]
    steps:
      - {call: Election/Leader, request: {name: a}, error: {code: UNKNOWN, message: "election: no leader"}}

  - name: campaign-again
    doc: A leader that campaigns again changes its proclamation and keeps its key [concurrency, Election.Campaign]
    steps:
      - {grant: lease, ttl: 60}
      - {call: Election/Campaign, request: {name: a, lease: $lease, value: one}, save: {rev: leader.rev}}
      - {call: Election/Campaign, request: {name: a, lease: $lease, value: two}, response: {leader: {rev: $rev}}}
      - {call: Election/Leader, request: {name: a}, response: {kv: {value: two, create_revision: $rev, version: 2}}}

  - name: next-candidate
    doc: The next candidate leads when the leader resigns [v3election.proto, Election.Resign]
    steps:
      - {grant: first, ttl: 60}
      - {grant: second, ttl: 60}
      - {call: Election/Campaign, request: {name: a, lease: $first, value: one}, save: {key: leader.key, rev: leader.rev}}
      - {open: w, method: Election/Campaign, request: {name: a, lease: $second, value: two}}
      - finish: w
      - {silence: w, ms: 100}
      - {call: Election/Resign, request: {leader: {name: a, key: $key, rev: $rev, lease: $first}}, response: {header: {revision: {$gt: 0}}}}
      - {expect: w, response: {leader: {lease: $second, rev: {$gt: $rev}}}}
      - {call: Election/Leader, request: {name: a}, response: {kv: {value: two}}}

  - name: next-candidate-after-the-lease
    doc: The next candidate leads when the leader's lease is revoked [v3election.proto, CampaignRequest.lease]
    steps:
      - {grant: first, ttl: 60}
      - {grant: second, ttl: 60}
      - {call: Election/Campaign, request: {name: a, lease: $first, value: one}}
      - {open: w, method: Election/Campaign, request: {name: a, lease: $second, value: two}}
      - finish: w
      - {call: KV/Range, request: {key: a/, range_end: a0}, response: {count: 2}, eventually: 5000}
      - {call: Lease/LeaseRevoke, request: {ID: $first}}
      - {expect: w, response: {leader: {lease: $second}}}

  - name: proclaim
    doc: A leader changes its proclamation without another election [v3election.proto, Election.Proclaim]
    steps:
      - {grant: lease, ttl: 60}
      - {call: Election/Campaign, request: {name: a, lease: $lease, value: one}, save: {key: leader.key, rev: leader.rev}}
      - {call: Election/Proclaim, request: {leader: {name: a, key: $key, rev: $rev, lease: $lease}, value: two}, response: {header: {revision: $rev+1}}}
      - {call: Election/Leader, request: {name: a}, response: {kv: {key: $key, value: two}}}

  - name: proclaim-without-leadership
    doc: A candidate that is not the leader cannot proclaim, but may resign [concurrency, ErrElectionNotLeader]
    steps:
      - {grant: lease, ttl: 60}
      - {call: Election/Campaign, request: {name: a, lease: $lease, value: one}, save: {key: leader.key, rev: leader.rev}}
      - {call: Election/Resign, request: {leader: {name: a, key: $key, rev: $rev, lease: $lease}}}
      - {call: Election/Proclaim, request: {leader: {name: a, key: $key, rev: $rev, lease: $lease}, value: two}, error: {code: UNKNOWN, message: "election: not leader"}}
      - {call: Election/Resign, request: {leader: {name: a, key: $key, rev: $rev, lease: $lease}}}
      - {call: Election/Leader, request: {name: a}, error: {code: UNKNOWN, message: "election: no leader"}}

  - name: leader-is-required
    doc: Proclaim and Resign need the leader's key [v3election.proto, ProclaimRequest.leader]
    level: "3.5"
    rows: [{row: proclaim, method: Election/Proclaim}, {row: resign, method: Election/Resign}]
    steps:
      - {call: $method, request: {}, error: {code: UNKNOWN, message: '"leader" field must be provided'}}

  - name: observe
    doc: Observe reports the leader, each new proclamation and each new leader [v3election.proto, Election.Observe]
    steps:
      - {grant: first, ttl: 60}
      - {grant: second, ttl: 60}
      - {call: Election/Campaign, request: {name: a, lease: $first, value: one}, save: {key: leader.key, rev: leader.rev}}
      - {open: o, method: Election/Observe, request: {name: a}}
      - finish: o
      - {expect: o, response: {kv: {key: $key, value: one}, header: {revision: {$gt: 0}}}}
      - {call: Election/Proclaim, request: {leader: {name: a, key: $key, rev: $rev, lease: $first}, value: two}}
      - {expect: o, response: {kv: {key: $key, value: two}}}
      - {open: w, method: Election/Campaign, request: {name: a, lease: $second, value: three}}
      - finish: w
      - {silence: o, ms: 100}
      - {call: Election/Resign, request: {leader: {name: a, key: $key, rev: $rev, lease: $first}}}
      - {expect: o, response: {kv: {value: three, lease: $second}}}

  - name: observe-before-the-first
    doc: Observe waits for the first leader [concurrency, Election.Observe]
    steps:
      - {grant: lease, ttl: 60}
      - {open: o, method: Election/Observe, request: {name: a}}
      - finish: o
      - {silence: o, ms: 100}
      - {call: Election/Campaign, request: {name: a, lease: $lease, value: one}, save: {key: leader.key}}
      - {expect: o, response: {kv: {key: $key, value: one}}}

  - name: cancelled-candidate
    doc: A candidate that disconnects while it waits leaves no key behind [concurrency, Election.Campaign]
    steps:
      - {grant: first, ttl: 60}
      - {grant: second, ttl: 60}
      - {call: Election/Campaign, request: {name: a, lease: $first, value: one}, save: {key: leader.key}}
      - {open: w, method: Election/Campaign, request: {name: a, lease: $second, value: two}}
      - finish: w
      - {call: KV/Range, request: {key: a/, range_end: a0}, response: {count: 2}, eventually: 5000}
      - cancel: w
      - {call: KV/Range, request: {key: a/, range_end: a0}, response: {kvs: [{key: $key}]}, eventually: 5000}

  - name: earlier-term
    doc: The leader key of an earlier term neither proclaims nor ends the current one [v3election.proto, LeaderKey.rev]
    vars: {old: {name: a, key: $key, rev: $rev, lease: $lease}}
    steps:
      - {grant: lease, ttl: 60}
      - {call: Election/Campaign, request: {name: a, lease: $lease, value: one}, save: {key: leader.key, rev: leader.rev}}
      - {call: Election/Resign, request: {leader: $old}}
      - {call: Election/Campaign, request: {name: a, lease: $lease, value: two}, response: {leader: {key: $key, rev: $rev+2}}}
      - {call: Election/Proclaim, request: {leader: $old, value: late}, error: {message: "election: not leader"}}
      - {call: Election/Resign, request: {leader: $old}}
      - {call: Election/Leader, request: {name: a}, response: {kv: {value: two}}}

  - name: oldest-key-leads
    doc: The leader is the key that was created first, whatever its name and later changes [concurrency, Election.Leader]
    steps:
      - {put: {ab/other: election, a/z: first, a/b: second}}
      - {put: {a/z: changed}}
      - {call: Election/Leader, request: {name: a}, response: {kv: {key: a/z, value: changed}}}

  - name: observe-misses-nothing
    doc: Observe delivers proclamations in quick succession, each and in order [v3election.proto, Election.Observe]
    steps:
      - {grant: lease, ttl: 60}
      - {call: Election/Campaign, request: {name: a, lease: $lease, value: one}, save: {key: leader.key, rev: leader.rev}}
      - {open: o, method: Election/Observe, request: {name: a}}
      - finish: o
      - {expect: o, response: {kv: {value: one}}}
      - {repeat: 10, steps: [{call: Election/Proclaim, request: {leader: {name: a, key: $key, rev: $rev, lease: $lease}, value: "v${i}"}}]}
      - {repeat: 10, steps: [{expect: o, response: {kv: {value: "v${i}"}}}]}

  - name: unknown-lease
    doc: A campaign with a lease that does not exist fails and leaves no candidate [v3election.proto, CampaignRequest.lease]
    steps:
      - {call: Election/Campaign, request: {name: a, lease: 7777777}, error: {message: "etcdserver: requested lease not found"}}
      - {call: Election/Leader, request: {name: a}, error: {message: "election: no leader"}}

  - name: observe-large-value
    doc: Observe delivers a proclamation of many network packets [v3election.proto, Election.Observe]
    steps:
      - {put: {a/leader: small}}
      - {open: o, method: Election/Observe, request: {name: a}}
      - finish: o
      - {expect: o, response: {kv: {value: small}}}
      - {put: {a/leader: {$repeat: x, $count: 500000}}}
      - {expect: o, response: {kv: {value: {$bytes: 500000}}}}
