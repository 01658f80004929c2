# Progress. Sources: [rpc.proto, WatchProgressRequest, WatchCreateRequest.progress_notify]; [guarantees, "Bookmarkable"].
area: watch
level: "3.4"
cases:
  - name: progress-on-request
    doc: A progress request on a stream whose watches are synced gets a response with id -1, the current revision and no events [rpc.proto, WatchProgressRequest]
    steps:
      - {watch: w, create: {key: a}}
      - {put: {a: "1"}, save: {rev: header.revision}}
      - {events: w, list: [{}]}
      - {send: w, request: {progress_request: {}}}
      - {expect: w, response: {watch_id: -1, header: {revision: $rev}, events: null, created: null, canceled: null, compact_revision: 0}}

  - name: progress-tells-other-keys
    doc: The response to a progress request has the store's revision, even if the last writes were to other keys [guarantees, "Bookmarkable"]
    steps:
      - {watch: w, create: {key: a}}
      - {put: {b: ["1", "2", "3"]}, save: {rev: header.revision}}
      - {send: w, request: {progress_request: {}}}
      - {expect: w, response: {watch_id: -1, header: {revision: {$ge: $rev}}, events: null}}

  - name: progress-after-events
    doc: Events from before a progress request come before its response [guarantees, "Bookmarkable"]
    steps:
      - {watch: w, create: {key: a}}
      - {repeat: 20, steps: [{put: {a: "1"}, save: {rev: header.revision}}]}
      - {events: w, list: {$times: 20, $of: {}}}
      - {send: w, request: {progress_request: {}}}
      - {expect: w, response: {watch_id: -1, header: {revision: {$ge: $rev}}}}

  - name: progress-of-several-watches
    doc: One progress response applies to all watches of the stream [rpc.proto, WatchProgressRequest]
    steps:
      - {watch: w, create: {key: a}}
      - {watch: w, create: {key: b}}
      - {put: {x: "1"}, save: {rev: header.revision}}
      - {send: w, request: {progress_request: {}}}
      - {expect: w, response: {watch_id: -1, header: {revision: {$ge: $rev}}}}

  - name: periodic-progress
    doc: An idle watch with progress_notify receives the revision at the server's interval [rpc.proto, WatchCreateRequest.progress_notify]
    level: "3.6"
    flags: [--watch-progress-notify-interval=200ms]
    steps:
      - {watch: w, create: {key: a, progress_notify: true}}
      - {put: {b: "1"}, save: {rev: header.revision}}
      # Progress from before the put may still arrive.
      - {retry: 100, steps: [{expect: w, within: 3000, response: {watch_id: 0, header: {revision: $rev}, events: null, created: null}}]}
      - {expect: w, within: 3000, response: {watch_id: 0, header: {revision: $rev}, events: null}}
      - {expect: w, within: 3000, response: {watch_id: 0, header: {revision: $rev}, events: null}}

  - name: periodic-progress-35
    doc: An idle watch with progress_notify receives the revision at the interval of the older flag [rpc.proto, WatchCreateRequest.progress_notify]
    level: "3.5"
    until: "3.5"
    flags: [--experimental-watch-progress-notify-interval=200ms]
    steps:
      - {watch: w, create: {key: a, progress_notify: true}}
      - {put: {b: "1"}, save: {rev: header.revision}}
      # Progress from before the put may still arrive.
      - {retry: 100, steps: [{expect: w, within: 3000, response: {watch_id: 0, header: {revision: $rev}, events: null, created: null}}]}
      - {expect: w, within: 3000, response: {watch_id: 0, header: {revision: $rev}, events: null}}

  - name: no-periodic-progress-unasked
    doc: An idle watch without progress_notify receives nothing [rpc.proto, WatchCreateRequest.progress_notify]
    level: "3.6"
    flags: [--watch-progress-notify-interval=200ms]
    steps:
      - {watch: w, create: {key: a}}
      - {silence: w, ms: 900}
