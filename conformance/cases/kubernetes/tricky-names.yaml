# Keys like those of real objects. The names of RBAC objects may contain any character but / and %, and the prefix that
# --etcd-prefix sets may contain those too. The rules and the sources of storage.yaml apply.
area: kubernetes
level: "3.4"
cases:
  - name: keys-in-byte-order
    doc: Lists and their pages are in the order of bytes, not in that of a locale [client, List with continue]
    steps:
      - put: {roles/ab/a: "1", roles/a/a_a: "1", roles/a/é: "1", "roles/a/a:b": "1", roles/a/a.c: "1", roles/a/a-d: "1"}
      - {put: {roles/a/Z: "1", roles/a-z/a: "1", roles/a/z: "1"}, save: {rev: header.revision}}
      - call: KV/Range
        request: {key: roles/, range_end: {$prefixEnd: roles/}}
        response:
          kvs: [{key: roles/a-z/a}, {key: roles/a/Z}, {key: roles/a/a-d}, {key: roles/a/a.c}, {key: "roles/a/a:b"}, {key: roles/a/a_a}, {key: roles/a/z}, {key: roles/a/é}, {key: roles/ab/a}]
      - call: KV/Range
        request: {key: "roles/a/a-d\0", range_end: {$prefixEnd: roles/}, limit: 2, revision: $rev}
        response: {kvs: [{key: roles/a/a.c}, {key: "roles/a/a:b"}], count: 6}

  - name: similar-names
    doc: A key matches only itself in a get, a write and a watch, whatever its characters mean to a database [kine#562]
    rows:
      - {row: underscore, own: a_b, other: a-b}
      - {row: percent, own: "a%b", other: a-long-b}
      - {row: backslash, own: 'a\b', other: ab}
      - {row: star, own: "a.*", other: a.b}
      - {row: quote, own: "a'b", other: "a''b"}
      - {row: upper-case, own: Admin, other: admin}
      - {row: accent, own: café, other: cafe}
      - {row: trailing-space, own: "a ", other: a}
      - {row: longer, own: web-1, other: web-10}
    steps:
      - {put: {"roles/${other}": other}, save: {rev: header.revision}}
      - {call: KV/Range, request: {key: "roles/${own}", limit: 1}, response: {kvs: null}}
      - {watch: w, create: {key: "roles/${own}", start_revision: $rev, prev_kv: true}, metadata: {hasleader: "true"}}
      - put: {"roles/${own}": own, "roles/${other}": changed}
      - {call: KV/Range, request: {key: "roles/${own}", limit: 1}, response: {kvs: [{key: "roles/${own}", value: own}]}}
      - delete: "roles/${own}"
      - {events: w, list: [{type: PUT, kv: {key: "roles/${own}", value: own}}, {type: DELETE, kv: {key: "roles/${own}"}}]}
      - {call: KV/Range, request: {key: roles/, range_end: {$prefixEnd: roles/}}, response: {kvs: [{key: "roles/${other}", value: changed}]}}

  - name: similar-prefixes
    doc: A list, a count and a watch of a prefix include no key of a similar prefix [kine#562; k8s-dqlite#246]
    rows:
      - {row: underscore, own: a_b, other: a-b}
      - {row: percent, own: "a%b", other: a-long-b}
      - {row: upper-case, own: A, other: a}
      - {row: hyphen, own: kube, other: kube-system}
      - {row: digit, own: team, other: team0}
    steps:
      - {put: {"${other}/a": "1"}, save: {rev: header.revision}}
      - put: {"${own}/a": "1"}
      - {call: KV/Range, request: {key: "${own}/", range_end: {$prefixEnd: "${own}/"}}, response: {kvs: [{key: "${own}/a"}]}}
      - {call: KV/Range, request: {key: "${own}/", range_end: {$prefixEnd: "${own}/"}, count_only: true}, response: {count: 1}}
      - {watch: w, create: {key: "${own}/", range_end: {$prefixEnd: "${own}/"}, start_revision: $rev, prev_kv: true}, metadata: {hasleader: "true"}}
      - put: {"${other}/b": "1", "${own}/b": "1"}
      - {events: w, list: [{kv: {key: "${own}/a"}}, {kv: {key: "${own}/b"}}]}

  - name: page-after-shorter-name
    doc: The next page includes the names that begin with the last name of the previous page [client, List with continue]
    steps:
      - {put: {pods/web: "1", pods/web-1: "1", pods/web-10: "1"}, save: {rev: header.revision}}
      - {call: KV/Range, request: {key: "pods/web\0", range_end: {$prefixEnd: pods/}, limit: 1, revision: $rev}, response: {kvs: [{key: pods/web-1}], count: 2}}
      - {call: KV/Range, request: {key: "pods/web-1\0", range_end: {$prefixEnd: pods/}, limit: 1, revision: $rev}, response: {kvs: [{key: pods/web-10}], count: 1}}

  - name: long-names
    doc: A namespace may have 63 characters and a name 253, of which only the last may differ [kubernetes, object names]
    vars: {x: abcdefghijklmnopqrstuvwxyz-0123456789-abcdefghijklmnopqrstuvwxy}
    steps:
      - put: {"pods/${x}/${x}${x}${x}${x}1": "1", "pods/${x}/${x}${x}${x}${x}2": "2"}
      - call: KV/Range
        request: {key: pods/, range_end: {$prefixEnd: pods/}}
        response: {kvs: [{key: "pods/${x}/${x}${x}${x}${x}1", value: "1"}, {key: "pods/${x}/${x}${x}${x}${x}2", value: "2"}]}
