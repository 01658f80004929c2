# Watches. Sources: [rpc.proto, WatchCreateRequest, WatchResponse]; [guarantees] https://etcd.io/docs/v3.6/learning/api_guarantees/
# "Watch APIs"; https://etcd.io/docs/v3.6/learning/api/#watch-streams.
area: watch
level: "3.4"
cases:
  - name: created-first
    doc: The first response has created, the watch's id and no events [rpc.proto, WatchResponse.created]
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - {open: w}
      - {send: w, request: {create_request: {key: a}}}
      - {expect: w, response: {created: true, canceled: null, watch_id: 0, events: null, header: {revision: $rev, cluster_id: {$gt: 0}, member_id: {$gt: 0}}}}

  - name: put-event
    doc: A put makes an event with the new pair [rpc.proto, Event]
    steps:
      - {watch: w, create: {key: a}}
      - {put: {a: "1"}, save: {rev: header.revision}}
      - expect: w
        response:
          header: {revision: $rev}
          watch_id: 0
          created: null
          events: [{type: PUT, kv: {key: a, value: "1", create_revision: $rev, mod_revision: $rev, version: 1}, prev_kv: null}]

  - name: delete-event
    doc: A delete makes an event with only the key and the delete's revision [rpc.proto, Event.kv]
    steps:
      - put: {a: "1"}
      - {watch: w, create: {key: a}}
      - {delete: a, save: {rev: header.revision}}
      - expect: w
        response:
          events: [{type: DELETE, kv: {key: a, mod_revision: $rev, value: null, create_revision: 0, version: 0}, prev_kv: null}]

  - name: prev-kv
    doc: With prev_kv an event has the previous pair, except for the creation of a key [rpc.proto, WatchCreateRequest.prev_kv]
    steps:
      - {watch: w, create: {key: a, prev_kv: true}}
      - {put: {a: ["1", "2"]}}
      - {delete: a, save: {rev: header.revision}}
      - put: {a: "3"}
      - events: w
        list:
          - {type: PUT, kv: {value: "1"}, prev_kv: null}
          - {type: PUT, kv: {value: "2", version: 2}, prev_kv: {key: a, value: "1", version: 1, mod_revision: $rev-2, create_revision: $rev-2}}
          - {type: DELETE, kv: {mod_revision: $rev}, prev_kv: {key: a, value: "2", version: 2, mod_revision: $rev-1}}
          - {type: PUT, kv: {value: "3", version: 1}, prev_kv: null}

  - name: prev-kv-of-the-past
    doc: A watch from an older revision also delivers previous pairs [rpc.proto, WatchCreateRequest.prev_kv]
    steps:
      - {put: {a: ["1", "2"]}, save: {rev: header.revision}}
      - delete: a
      - {watch: w, create: {key: a, start_revision: $rev-1, prev_kv: true}}
      - events: w
        list:
          - {kv: {value: "1"}, prev_kv: null}
          - {kv: {value: "2"}, prev_kv: {value: "1"}}
          - {type: DELETE, prev_kv: {value: "2", mod_revision: $rev}}

  - name: prev-kv-within-a-txn
    doc: The previous pair is from before the transaction, not from an earlier operation of it [rpc.proto, Event.prev_kv "before the event happens"]
    steps:
      - {put: {a: "1", b: "1"}, save: {rev: header.revision}}
      - {watch: w, create: {key: a, range_end: c, prev_kv: true}}
      - {call: KV/Txn, request: {success: [{request_put: {key: a, value: "2"}}, {request_delete_range: {key: b}}]}}
      - events: w
        list:
          - {kv: {key: a, value: "2"}, prev_kv: {key: a, value: "1", mod_revision: $rev-1}}
          - {type: DELETE, kv: {key: b}, prev_kv: {key: b, value: "1", mod_revision: $rev}}

  - name: from-now
    doc: A watch without a start revision delivers only events after its creation [rpc.proto, WatchCreateRequest.start_revision]
    steps:
      - put: {a: ["1", "2"]}
      - {watch: w, create: {key: a}}
      - {silence: w, ms: 150}
      - put: {a: "3"}
      - {events: w, list: [{kv: {value: "3", version: 3}}]}

  - name: from-past
    doc: A watch with a start revision delivers all events from that revision on [rpc.proto, WatchCreateRequest.start_revision]
    steps:
      - {put: {a: ["1", "2", "3"]}, save: {rev: header.revision}}
      - {watch: w, create: {key: a, start_revision: $rev-1}}
      - put: {a: "4"}
      - events: w
        list: [{kv: {value: "2", mod_revision: $rev-1}}, {kv: {value: "3", mod_revision: $rev}}, {kv: {value: "4", mod_revision: $rev+1}}]

  - name: from-current-revision
    doc: A watch from the current revision begins with that revision's event [rpc.proto, WatchCreateRequest.start_revision]
    steps:
      - {put: {a: ["1", "2"]}, save: {rev: header.revision}}
      - {watch: w, create: {key: a, start_revision: $rev}}
      - {events: w, list: [{kv: {value: "2", mod_revision: $rev}}]}
      - {silence: w, ms: 100}

  - name: from-next-revision
    doc: A watch from the revision after the current begins with the next write, as a list followed by a watch does [https://etcd.io/docs/v3.6/learning/api/#watch-streams]
    steps:
      - {put: {a: ["1", "2"]}, save: {rev: header.revision}}
      - {watch: w, create: {key: a, start_revision: $rev+1}}
      - {silence: w, ms: 100}
      - put: {a: "3"}
      - {events: w, list: [{kv: {value: "3", mod_revision: $rev+1}}]}

  - name: from-future-revision
    doc: A watch from a future revision delivers nothing before that revision [etcd#20221]
    level: "3.4"
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - {watch: w, create: {key: a, start_revision: $rev+3}}
      - put: {a: ["2", "3"]}
      - {silence: w, ms: 200}
      - put: {a: ["4", "5"]}
      - {events: w, list: [{kv: {value: "4", mod_revision: $rev+3}}, {kv: {value: "5", mod_revision: $rev+4}}]}

  - name: from-one
    doc: A watch from revision 1 delivers the whole history that is not compacted [data model]
    needs: fresh
    steps:
      - put: {a: ["1", "2"]}
      - delete: a
      - {watch: w, create: {key: a, start_revision: 1}}
      - {events: w, list: [{kv: {value: "1", mod_revision: 2}}, {kv: {value: "2"}}, {type: DELETE, kv: {mod_revision: 4}}]}

  - name: only-its-keys
    doc: A watch delivers only the events of its keys [rpc.proto, WatchCreateRequest.key, range_end]
    rows:
      - {row: single, create: {key: b}, seen: [{kv: {key: b}}]}
      - {row: interval, create: {key: b, range_end: d}, seen: [{kv: {key: b}}, {kv: {key: ba}}, {kv: {key: c}}]}
      - {row: prefix, create: {key: b, range_end: {$prefixEnd: b}}, seen: [{kv: {key: b}}, {kv: {key: ba}}]}
      - {row: end-is-excluded, create: {key: a, range_end: b}, seen: [{kv: {key: a}}]}
    steps:
      - {watch: w, create: $create}
      - put: {a: "1", b: "1", ba: "1", c: "1", d: "1"}
      - {events: w, list: $seen}
      - {silence: w, ms: 100}

  - name: only-its-keys-of-the-past
    doc: A watch from an older revision delivers only the events of its keys, too [rpc.proto, WatchCreateRequest.key, range_end]
    rows:
      - {row: single, create: {key: b}, seen: [{kv: {key: b}}]}
      - {row: interval, create: {key: b, range_end: d}, seen: [{kv: {key: b}}, {kv: {key: ba}}, {kv: {key: c}}]}
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - put: {b: "1", ba: "1", c: "1", d: "1"}
      - {watch: w, create: {$with: $create, start_revision: $rev}}
      - {events: w, list: $seen}
      - {silence: w, ms: 100}

  - name: everything
    doc: A watch without a key watches the key "\0", and with a range_end of one zero byte all keys [etcd watch server, recvLoop]
    needs: private
    rows: [{row: no-key, create: {range_end: {$from: true}}}, {row: zero-key, create: {key: {$from: true}, range_end: {$from: true}}}]
    steps:
      - {watch: w, create: $create}
      - put: {a: "1", z: "2"}
      - {events: w, list: [{kv: {key: a}}, {kv: {key: z}}]}

  - name: from-key
    doc: A range_end of one zero byte watches all keys from the key on [rpc.proto, WatchCreateRequest.range_end]
    needs: private
    steps:
      - {watch: w, create: {key: b, range_end: {$from: true}}}
      - put: {a: "1", b: "2", z: "3"}
      - {events: w, list: [{kv: {key: b}}, {kv: {key: z}}]}

  - name: filters
    doc: Filters remove puts or deletes from a watch [rpc.proto, WatchCreateRequest.filters]
    rows:
      - {row: no-put, filters: [NOPUT], seen: [{type: DELETE, kv: {key: a}}]}
      - {row: no-delete, filters: [NODELETE], seen: [{type: PUT, kv: {value: "1"}}, {type: PUT, kv: {value: "2"}}]}
    steps:
      - {watch: w, create: {key: a, filters: $filters}}
      - put: {a: "1"}
      - delete: a
      - put: {a: "2"}
      - {events: w, list: $seen}
      - {silence: w, ms: 100}

  - name: filters-of-the-past
    doc: Filters also apply to events of older revisions [rpc.proto, WatchCreateRequest.filters]
    rows:
      - {row: no-put, filters: [NOPUT], seen: [{type: DELETE, kv: {key: a}}]}
      - {row: no-delete, filters: [NODELETE], seen: [{type: PUT, kv: {value: "1"}}, {type: PUT, kv: {value: "2"}}]}
    steps:
      - {put: {a: "1"}, save: {rev: header.revision}}
      - delete: a
      - put: {a: "2"}
      - {watch: w, create: {key: a, filters: $filters, start_revision: $rev}}
      - {events: w, list: $seen}
      - {silence: w, ms: 100}

  - name: filter-both
    doc: A watch with both filters delivers no events [rpc.proto, WatchCreateRequest.filters]
    steps:
      - {watch: w, create: {key: a, filters: [NOPUT, NODELETE]}}
      - put: {a: "1"}
      - delete: a
      - {silence: w, ms: 150}

  - name: filter-with-prev-kv
    doc: An event has its previous pair even if a filter removed the previous event [rpc.proto]
    steps:
      - {watch: w, create: {key: a, filters: [NOPUT], prev_kv: true}}
      - put: {a: ["1", "2"]}
      - delete: a
      - {events: w, list: [{type: DELETE, prev_kv: {value: "2", version: 2}}]}

  - name: txn-in-one-answer
    doc: The events of one revision come in one response [guarantees, "Atomic"]
    steps:
      - {watch: w, create: {key: "", range_end: {$prefixEnd: ""}}}
      - {call: KV/Txn, request: {success: {$times: 100, $of: {request_put: {key: "k${n}", value: x}}}}, save: {rev: header.revision}}
      - {expect: w, response: {header: {revision: $rev}, events: {$count: 100, $each: {kv: {mod_revision: $rev}}}}}
      - {silence: w, ms: 100}

  - name: txn-of-the-past-in-one-answer
    doc: The events of one older revision come in one response, too [guarantees, "Atomic"]
    steps:
      - {call: KV/Txn, request: {success: {$times: 100, $of: {request_put: {key: "k${n}", value: x}}}}, save: {rev: header.revision}}
      - {watch: w, create: {key: "", range_end: {$prefixEnd: ""}, start_revision: $rev}}
      - {expect: w, response: {events: {$count: 100, $each: {kv: {mod_revision: $rev}}}}}

  - name: delete-range-in-one-answer
    doc: A range delete makes one event for each key, in key order and in one response [guarantees, "Atomic"]
    steps:
      - put: {c: "3", a: "1", b: "2"}
      - {watch: w, create: {key: a, range_end: z, prev_kv: true}}
      - {call: KV/DeleteRange, request: {key: a, range_end: z}, save: {rev: header.revision}}
      - expect: w
        response:
          events:
            - {type: DELETE, kv: {key: a, mod_revision: $rev}, prev_kv: {value: "1"}}
            - {type: DELETE, kv: {key: b, mod_revision: $rev}, prev_kv: {value: "2"}}
            - {type: DELETE, kv: {key: c, mod_revision: $rev}, prev_kv: {value: "3"}}

  - name: lease-in-events
    doc: Events have the lease of the pair [rpc.proto, KeyValue.lease]
    steps:
      - {grant: lease, ttl: 60}
      - {watch: w, create: {key: a, prev_kv: true}}
      - {put: {a: "1"}, lease: $lease}
      - {call: Lease/LeaseRevoke, request: {ID: $lease}}
      - {events: w, list: [{kv: {lease: $lease}}, {type: DELETE, prev_kv: {lease: $lease, value: "1"}}]}

  - name: several-on-a-stream
    doc: A stream can have many watches, whose ids count from 0 [rpc.proto, WatchCreateRequest.watch_id]
    vars: {all: 3}
    steps:
      - {watch: w, create: {key: a}, response: {watch_id: 0}}
      - {watch: w, create: {key: b}, response: {watch_id: 1}}
      - {watch: w, create: {key: a, range_end: c}, response: {watch_id: 2}}
      - put: {b: "1"}
      - {expect: w, response: {watch_id: {$in: [1, 2]}, events: [{kv: {key: b}}]}, save: {first: watch_id}}
      - {expect: w, response: {watch_id: $all-$first, events: [{kv: {key: b}}]}}

  - name: chosen-id
    doc: A client may choose the id of a watch [rpc.proto, WatchCreateRequest.watch_id]
    steps:
      - {watch: w, create: {key: a, watch_id: 77}, response: {watch_id: 77}}
      - {watch: w, create: {key: b}, response: {watch_id: 0}}
      - put: {a: "1"}
      - {expect: w, response: {watch_id: 77, events: [{kv: {key: a}}]}}

  - name: chosen-id-is-skipped
    doc: The server chooses no id that a client has chosen [rpc.proto, WatchCreateRequest.watch_id]
    steps:
      - {watch: w, create: {key: a, watch_id: 1}, response: {watch_id: 1}}
      - {watch: w, create: {key: b}, response: {watch_id: 0}}
      - {watch: w, create: {key: c}, response: {watch_id: 2}}

  - name: duplicate-id
    doc: A watch with an id in use is reported as created and cancelled, with id -1 and the reason; the stream stays open [rpc.proto, WatchCreateRequest.watch_id]
    steps:
      - {watch: w, create: {key: a, watch_id: 5}}
      - send: w
        request: {create_request: {key: b, watch_id: 5}}
      - expect: w
        response: {created: true, canceled: true, watch_id: -1, cancel_reason: "mvcc: duplicate watch ID provided on the WatchStream"}
      - put: {a: "1"}
      - {expect: w, response: {watch_id: 5, events: [{kv: {key: a}}]}}

  - name: empty-range
    doc: A watch on an empty interval is reported as created and cancelled, with id -1 and the reason [etcd mvcc.ErrEmptyWatcherRange]
    rows: [{row: backwards, start: b, end: a}, {row: equal, start: b, end: b}]
    steps:
      - {open: w}
      - {send: w, request: {create_request: {key: $start, range_end: $end}}}
      - {expect: w, response: {created: true, canceled: true, watch_id: -1}}
      - {watch: w, create: {key: a}}

  - name: empty-range-reason
    doc: 'The reason is "mvcc: watcher range is empty" [etcd mvcc.ErrEmptyWatcherRange]'
    level: "3.5"
    steps:
      - {open: w}
      - {send: w, request: {create_request: {key: b, range_end: a}}}
      - {expect: w, response: {cancel_reason: "mvcc: watcher range is empty"}}

  - name: negative-start
    doc: A watch from a negative revision is reported as created and cancelled, as for a compacted revision [etcd 3.6, mvcc watchStream.Watch]
    level: "3.6"
    steps:
      - {open: w}
      - {send: w, request: {create_request: {key: a, start_revision: -1}}}
      - {expect: w, response: {created: true, canceled: true, watch_id: -1, cancel_reason: {$contains: compacted}}}
      - {watch: w, create: {key: a}}
      - put: {a: "1"}
      - {events: w, list: [{kv: {key: a}}]}

  - name: cancel
    doc: The response to a cancellation has canceled, and no event of the watch follows [rpc.proto, WatchCancelRequest]
    steps:
      - {watch: w, create: {key: a}}
      - {watch: w, create: {key: b}}
      - {send: w, request: {cancel_request: {watch_id: 0}}}
      - {expect: w, response: {watch_id: 0, canceled: true, created: null, compact_revision: 0, events: null}}
      - put: {a: "1", b: "2"}
      - {expect: w, response: {watch_id: 1, events: [{kv: {key: b}}]}}
      - {silence: w, ms: 100}

  - name: cancel-unknown
    doc: The cancellation of an unknown watch is ignored [etcd watch server, recvLoop]
    steps:
      - {watch: w, create: {key: a}}
      - {send: w, request: {cancel_request: {watch_id: 99}}}
      - {silence: w, ms: 150}
      - put: {a: "1"}
      - {events: w, list: [{kv: {value: "1"}}]}

  - name: cancel-and-take-the-id-again
    doc: The id of a cancelled watch may be chosen again [rpc.proto, WatchCreateRequest.watch_id]
    steps:
      - {watch: w, create: {key: a, watch_id: 9}}
      - {send: w, request: {cancel_request: {watch_id: 9}}}
      - {expect: w, response: {watch_id: 9, canceled: true}}
      - {watch: w, create: {key: b, watch_id: 9}, response: {watch_id: 9}}
      - put: {a: "1", b: "2"}
      - {expect: w, response: {watch_id: 9, events: [{kv: {key: b}}]}}

  - name: half-closed-stream-goes-on
    doc: A client that has ended its side of the stream still receives events [gRPC, half-close; what grpcurl relies on]
    steps:
      - {watch: w, create: {key: a}}
      - {finish: w}
      - {silence: w, ms: 100}
      - put: {a: "1"}
      - {events: w, list: [{kv: {value: "1"}}]}

  - name: two-streams
    doc: Streams are independent, and each has its own watch ids [rpc.proto, WatchCreateRequest.watch_id "unique on the stream"]
    steps:
      - {watch: w, create: {key: a}, response: {watch_id: 0}}
      - {watch: v, create: {key: a}, response: {watch_id: 0}}
      - {cancel: v}
      - put: {a: "1"}
      - {events: w, list: [{kv: {value: "1"}}]}
