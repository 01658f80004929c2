# The keys that a role covers, and changes to a role. Source: https://etcd.io/docs/v3.6/op-guide/authentication/rbac/.
area: auth
level: "3.5"
needs: fresh
flags: [--bcrypt-cost=4]
vars: {keys: {key: a, range_end: b}}
cases:
  - name: bounds
    doc: A permission covers one key, a range without its end, or all keys from one on [auth.proto, Permission]
    rows:
      - {row: key, keys: {key: b}, inside: b, outside: bb}
      - {row: range, keys: {key: b, range_end: d}, inside: czz, outside: d}
      - {row: open-end, keys: {key: b, range_end: {$from: true}}, inside: zzz, outside: azz}
    steps:
      - {call: Auth/UserAdd, request: {name: root, password: pw}}
      - {call: Auth/UserGrantRole, request: {user: root, role: root}}
      - {call: Auth/UserAdd, request: {name: u, password: pw}}
      - {call: Auth/RoleAdd, request: {name: r}}
      - {call: Auth/RoleGrantPermission, request: {name: r, perm: {permType: READWRITE, $with: $keys}}}
      - {call: Auth/UserGrantRole, request: {user: u, role: r}}
      - {call: Auth/AuthEnable}
      - {call: Auth/Authenticate, request: {name: u, password: pw}, save: {u: token}}
      - {call: KV/Put, request: {key: $inside}, metadata: {token: $u}}
      - {call: KV/Range, request: {$with: $keys}, metadata: {token: $u}, response: {kvs: [{key: $inside}]}}
      - {call: KV/Put, request: {key: $outside}, metadata: {token: $u}, error: {code: PERMISSION_DENIED}}

  - name: revocation
    doc: A revoked permission stops working at once, even for an older token [RBAC]
    rows:
      - {row: permission, method: Auth/RoleRevokePermission, request: {role: r, key: a, range_end: b}, code: PERMISSION_DENIED}
      - {row: read-only, method: Auth/RoleGrantPermission, request: {name: r, perm: {permType: READ, key: a, range_end: b}}, code: PERMISSION_DENIED}
      - {row: role-revoked, method: Auth/UserRevokeRole, request: {name: u, role: r}, code: PERMISSION_DENIED}
      - {row: role-deleted, method: Auth/RoleDelete, request: {role: r}, code: PERMISSION_DENIED}
      - {row: user-deleted, method: Auth/UserDelete, request: {name: u}, code: UNAUTHENTICATED}
    steps:
      - {call: Auth/UserAdd, request: {name: root, password: pw}}
      - {call: Auth/UserGrantRole, request: {user: root, role: root}}
      - {call: Auth/UserAdd, request: {name: u, password: pw}}
      - {call: Auth/RoleAdd, request: {name: r}}
      - {call: Auth/RoleGrantPermission, request: {name: r, perm: {permType: READWRITE, $with: $keys}}}
      - {call: Auth/UserGrantRole, request: {user: u, role: r}}
      - {call: Auth/AuthEnable}
      - {call: Auth/Authenticate, request: {name: u, password: pw}, save: {u: token}}
      - {call: Auth/Authenticate, request: {name: root, password: pw}, save: {root: token}}
      - {call: KV/Put, request: {key: a, value: before}, metadata: {token: $u}}
      - {call: $method, request: $request, metadata: {token: $root}}
      - {call: KV/Put, request: {key: a, value: after}, metadata: {token: $u}, error: {code: $code}}
      - {call: KV/Range, request: {key: a}, metadata: {token: $root}, response: {kvs: [{value: before}]}}

  - name: own-records
    doc: Users may read their own account and roles [rpc.proto, Auth.UserGet and Auth.RoleGet]
    steps:
      - {call: Auth/UserAdd, request: {name: root, password: pw}}
      - {call: Auth/UserGrantRole, request: {user: root, role: root}}
      - {call: Auth/UserAdd, request: {name: u, password: pw}}
      - {call: Auth/RoleAdd, request: {name: r}}
      - {call: Auth/RoleGrantPermission, request: {name: r, perm: {permType: READWRITE, $with: $keys}}}
      - {call: Auth/UserGrantRole, request: {user: u, role: r}}
      - {call: Auth/AuthEnable}
      - {call: Auth/Authenticate, request: {name: u, password: pw}, save: {u: token}}
      - {call: Auth/UserGet, request: {name: u}, metadata: {token: $u}, response: {roles: [r]}}
      - {call: Auth/RoleGet, request: {role: r}, metadata: {token: $u}, response: {perm: [{key: a, range_end: b}]}}
      - {call: Auth/RoleGet, request: {role: root}, metadata: {token: $u}, error: {code: PERMISSION_DENIED}}

  - name: concurrency
    doc: A lock or an election needs the permission for the keys under its name [v3lock.proto, v3election.proto]
    rows: [{row: lock, method: Lock/Lock}, {row: election, method: Election/Campaign}]
    steps:
      - {grant: lease, ttl: 600}
      - {call: Auth/UserAdd, request: {name: root, password: pw}}
      - {call: Auth/UserGrantRole, request: {user: root, role: root}}
      - {call: Auth/UserAdd, request: {name: u, password: pw}}
      - {call: Auth/RoleAdd, request: {name: r}}
      - {call: Auth/RoleGrantPermission, request: {name: r, perm: {permType: READWRITE, $with: $keys}}}
      - {call: Auth/UserGrantRole, request: {user: u, role: r}}
      - {call: Auth/AuthEnable}
      - {call: Auth/Authenticate, request: {name: u, password: pw}, save: {u: token}}
      - {call: $method, request: {name: a, lease: $lease}, metadata: {token: $u}}
      - {call: $method, request: {name: z, lease: $lease}, metadata: {token: $u}, error: {message: "etcdserver: permission denied"}}
