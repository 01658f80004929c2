# Users, roles and permissions. Sources: [rpc.proto, service Auth]; [auth.proto];
# https://etcd.io/docs/v3.6/op-guide/authentication/rbac/.
area: auth
level: "3.5"
flags: [--bcrypt-cost=4]
cases:
  - name: off
    doc: Authentication is off at first, and gives no tokens [ErrGRPCAuthNotEnabled]
    needs: fresh
    steps:
      - {call: Auth/AuthStatus, response: {enabled: null, authRevision: 1}}
      - call: Auth/Authenticate
        request: {name: root, password: x}
        error: {code: FAILED_PRECONDITION, message: "etcdserver: authentication is not enabled"}
      - {call: Auth/AuthDisable}

  - name: enable-needs-root
    doc: Authentication needs the user root with the role root, who cannot be removed then [RBAC]
    needs: fresh
    steps:
      - call: Auth/AuthEnable
        error: {code: FAILED_PRECONDITION, message: "etcdserver: root user does not exist"}
      - {call: Auth/UserAdd, request: {name: root, password: pw}}
      - call: Auth/AuthEnable
        error: {code: FAILED_PRECONDITION, message: "etcdserver: root user does not have root role"}
      - {call: Auth/UserGrantRole, request: {user: root, role: root}}
      - {call: Auth/AuthEnable}
      - {call: Auth/Authenticate, request: {name: root, password: pw}, save: {root: token}}
      - {call: Auth/AuthStatus, metadata: {token: $root}, response: {enabled: true, authRevision: 3}}
      - call: Auth/UserDelete
        request: {name: root}
        metadata: {token: $root}
        error: {code: INVALID_ARGUMENT, message: "etcdserver: invalid auth management"}
      - call: Auth/UserRevokeRole
        request: {name: root, role: root}
        metadata: {token: $root}
        error: {code: INVALID_ARGUMENT, message: "etcdserver: invalid auth management"}
      - {call: Auth/AuthDisable, metadata: {token: $root}}
      - {call: KV/Put, request: {key: a}}

  - name: users-and-roles
    doc: Users have roles, roles have permissions, and both are listed by name [rpc.proto, service Auth]
    needs: fresh
    steps:
      - {call: Auth/UserAdd, request: {name: bob, password: pw}}
      - {call: Auth/UserAdd, request: {name: ann, options: {no_password: true}}}
      - {call: Auth/UserList, response: {users: [ann, bob]}}
      - {call: Auth/RoleAdd, request: {name: r2}}
      - {call: Auth/RoleAdd, request: {name: r1}}
      - {call: Auth/RoleList, response: {roles: [r1, r2]}}
      - {call: Auth/UserGrantRole, request: {user: bob, role: r2}}
      - {call: Auth/UserGrantRole, request: {user: bob, role: r1}}
      - {call: Auth/UserGet, request: {name: bob}, response: {roles: [r1, r2]}}
      - {call: Auth/RoleGrantPermission, request: {name: r1, perm: {permType: WRITE, key: b}}}
      - {call: Auth/RoleGrantPermission, request: {name: r1, perm: {permType: READ, key: a, range_end: c}}}
      - call: Auth/RoleGet
        request: {role: r1}
        response: {perm: [{permType: READ, key: a, range_end: c}, {permType: WRITE, key: b}]}
      - {call: Auth/RoleGrantPermission, request: {name: r1, perm: {permType: READWRITE, key: b}}}
      - {call: Auth/RoleRevokePermission, request: {role: r1, key: a, range_end: c}}
      - {call: Auth/RoleGet, request: {role: r1}, response: {perm: [{permType: READWRITE, key: b}]}}
      - {call: Auth/UserRevokeRole, request: {name: bob, role: r2}}
      - {call: Auth/RoleDelete, request: {role: r1}}
      - {call: Auth/UserGet, request: {name: bob}, response: {roles: null}}
      - {call: Auth/AuthStatus, response: {authRevision: 13}}

  - name: errors
    doc: Each error has its code and text [rpctypes]
    needs: fresh
    rows:
      - {row: no-user, method: Auth/UserGet, request: {name: x}, code: FAILED_PRECONDITION, text: user name not found}
      - {row: no-role, method: Auth/RoleGet, request: {role: x}, code: FAILED_PRECONDITION, text: role name not found}
      - {row: user-name, method: Auth/UserAdd, request: {password: x}, code: INVALID_ARGUMENT, text: user name is empty}
      - {row: role-name, method: Auth/RoleAdd, request: {}, code: INVALID_ARGUMENT, text: role name is empty}
      - {row: user-exists, method: Auth/UserAdd, request: {name: u, password: x}, code: FAILED_PRECONDITION, text: user name already exists}
      - {row: role-exists, method: Auth/RoleAdd, request: {name: r}, code: FAILED_PRECONDITION, text: role name already exists}
      - {row: not-granted, method: Auth/UserRevokeRole, request: {name: u, role: r}, code: FAILED_PRECONDITION, text: role is not granted to the user}
      - {row: no-permission, method: Auth/RoleRevokePermission, request: {role: r, key: a}, code: FAILED_PRECONDITION, text: permission is not granted to the role}
      - {row: permission-missing, method: Auth/RoleGrantPermission, request: {name: r}, code: INVALID_ARGUMENT, text: permission not given}
    steps:
      - {call: Auth/UserAdd, request: {name: u, password: x}}
      - {call: Auth/RoleAdd, request: {name: r}}
      - {call: $method, request: $request, error: {code: $code, message: "etcdserver: ${text}"}}

  - name: permissions
    doc: A user reads and writes what the permissions of all roles cover together [RBAC]
    needs: fresh
    steps:
      - {call: Auth/UserAdd, request: {name: root, password: pw}}
      - {call: Auth/UserGrantRole, request: {user: root, role: root}}
      - {call: Auth/UserAdd, request: {name: u, password: pw}}
      - {call: Auth/RoleAdd, request: {name: reads}}
      - {call: Auth/RoleAdd, request: {name: writes}}
      - {call: Auth/RoleGrantPermission, request: {name: reads, perm: {permType: READ, key: a, range_end: c}}}
      - {call: Auth/RoleGrantPermission, request: {name: writes, perm: {permType: READ, key: c, range_end: e}}}
      - {call: Auth/RoleGrantPermission, request: {name: writes, perm: {permType: WRITE, key: b, range_end: d}}}
      - {call: Auth/UserGrantRole, request: {user: u, role: reads}}
      - {call: Auth/UserGrantRole, request: {user: u, role: writes}}
      - {call: Auth/AuthEnable}
      - {call: Auth/Authenticate, request: {name: u, password: pw}, save: {u: token}}
      - {call: KV/Range, request: {key: a, range_end: e}, metadata: {token: $u}, response: {count: 0}}
      - {call: KV/Put, request: {key: b, prev_kv: true}, metadata: {token: $u}}
      - {call: KV/DeleteRange, request: {key: b, range_end: d, prev_kv: true}, metadata: {token: $u}, response: {deleted: 1}}
      - {call: KV/Txn, request: {compare: [{key: a, target: VERSION, version: 0}], success: [{request_put: {key: c}}]}, metadata: {token: $u}, response: {succeeded: true}}
      - {watch: w, create: {key: a, range_end: e}, metadata: {token: $u}}

  - name: denials
    doc: Whatever a request could read or write counts, also in the branch that does not run [ErrGRPCPermissionDenied]
    needs: fresh
    rows:
      - {row: range, method: KV/Range, request: {key: a, range_end: z}}
      - {row: from-key, method: KV/Range, request: {key: b, range_end: {$from: true}}}
      - {row: put, method: KV/Put, request: {key: a}}
      - {row: put-previous, method: KV/Put, request: {key: c, prev_kv: true}}
      - {row: delete, method: KV/DeleteRange, request: {key: b, range_end: e}}
      - {row: compare, method: KV/Txn, request: {compare: [{key: z, target: VERSION, version: 0}]}}
      - {row: branch-not-taken, method: KV/Txn, request: {failure: [{request_range: {key: z}}]}}
      - {row: nested, method: KV/Txn, request: {success: [{request_txn: {failure: [{request_put: {key: z}}]}}]}}
      - {row: compaction, method: KV/Compact, request: {revision: 1}}
      - {row: users, method: Auth/UserList, request: {}}
      - {row: other-user, method: Auth/UserGet, request: {name: root}}
      - {row: own-grant, method: Auth/UserGrantRole, request: {user: u, role: root}}
      - {row: hash, method: Maintenance/HashKV, request: {}}
      - {row: member, method: Cluster/MemberRemove, request: {ID: 1}}
    steps:
      - {call: Auth/UserAdd, request: {name: root, password: pw}}
      - {call: Auth/UserGrantRole, request: {user: root, role: root}}
      - {call: Auth/UserAdd, request: {name: u, password: pw}}
      - {call: Auth/RoleAdd, request: {name: r}}
      - {call: Auth/RoleGrantPermission, request: {name: r, perm: {permType: READWRITE, key: b}}}
      - {call: Auth/RoleGrantPermission, request: {name: r, perm: {permType: WRITE, key: c}}}
      - {call: Auth/UserGrantRole, request: {user: u, role: r}}
      - {call: Auth/AuthEnable}
      - {call: Auth/Authenticate, request: {name: u, password: pw}, save: {u: token}}
      - call: $method
        request: $request
        metadata: {token: $u}
        error: {code: PERMISSION_DENIED, message: "etcdserver: permission denied"}

  - name: tokens
    doc: A request without a token has no user; an invalid token has an error of its own [ErrGRPCUserEmpty, ErrGRPCInvalidAuthToken]
    needs: fresh
    steps:
      - {call: Auth/UserAdd, request: {name: root, password: pw}}
      - {call: Auth/UserGrantRole, request: {user: root, role: root}}
      - {call: Auth/AuthEnable}
      - {call: KV/Range, request: {key: a}, error: {code: INVALID_ARGUMENT, message: "etcdserver: user name is empty"}}
      - {call: KV/Put, request: {key: a}, error: {code: INVALID_ARGUMENT, message: "etcdserver: user name is empty"}}
      - call: KV/Range
        request: {key: a}
        metadata: {token: wrong.1}
        error: {code: UNAUTHENTICATED, message: "etcdserver: invalid auth token"}
      - call: Auth/Authenticate
        request: {name: root, password: wrong}
        error: {code: INVALID_ARGUMENT, message: "etcdserver: authentication failed, invalid user ID or password"}
      - call: Auth/Authenticate
        request: {name: nobody, password: pw}
        error: {code: INVALID_ARGUMENT, message: "etcdserver: authentication failed, invalid user ID or password"}
      - {call: Auth/Authenticate, request: {name: root, password: pw}, save: {root: token}}
      - {call: KV/Put, request: {key: a}, metadata: {token: $root}}
      - {call: KV/Range, request: {key: a}, metadata: {authorization: $root}, response: {count: 1}}
      - {call: Auth/UserChangePassword, request: {name: root, password: new}, metadata: {token: $root}}
      - call: KV/Range
        request: {key: a}
        metadata: {token: $root}
        error: {code: UNAUTHENTICATED, message: "etcdserver: invalid auth token"}
      - {call: Auth/Authenticate, request: {name: root, password: new}}

  - name: watch-denied
    doc: A watch that its user may not have is created and canceled at once, with the reason [rpc.proto, WatchResponse]
    needs: fresh
    steps:
      - {call: Auth/UserAdd, request: {name: root, password: pw}}
      - {call: Auth/UserGrantRole, request: {user: root, role: root}}
      - {call: Auth/UserAdd, request: {name: u, password: pw}}
      - {call: Auth/AuthEnable}
      - {call: Auth/Authenticate, request: {name: u, password: pw}, save: {u: token}}
      - {open: w, method: Watch/Watch, metadata: {token: $u}, request: {create_request: {key: a}}}
      - expect: w
        response: {created: true, canceled: true, cancel_reason: {$contains: "etcdserver: permission denied"}}

  - name: lease-of-foreign-keys
    doc: Using a lease needs the permission for all keys that are attached to it [etcd auth applier, checkLeasePuts]
    needs: fresh
    steps:
      - {call: Auth/UserAdd, request: {name: root, password: pw}}
      - {call: Auth/UserGrantRole, request: {user: root, role: root}}
      - {call: Auth/UserAdd, request: {name: u, password: pw}}
      - {call: Auth/RoleAdd, request: {name: r}}
      - {call: Auth/RoleGrantPermission, request: {name: r, perm: {permType: READWRITE, key: b}}}
      - {call: Auth/UserGrantRole, request: {user: u, role: r}}
      - {call: Lease/LeaseGrant, request: {TTL: 600, ID: 77}}
      - {call: KV/Put, request: {key: a, lease: 77}}
      - {call: Auth/AuthEnable}
      - {call: Auth/Authenticate, request: {name: u, password: pw}, save: {u: token}}
      - call: Lease/LeaseRevoke
        request: {ID: 77}
        metadata: {token: $u}
        error: {code: PERMISSION_DENIED, message: "etcdserver: permission denied"}
      - call: KV/Put
        request: {key: b, lease: 77}
        metadata: {token: $u}
        error: {code: PERMISSION_DENIED, message: "etcdserver: permission denied"}
      - {call: Lease/LeaseGrant, request: {TTL: 600, ID: 78}, metadata: {token: $u}}
      - {call: KV/Put, request: {key: b, lease: 78}, metadata: {token: $u}}
      - {call: Lease/LeaseRevoke, request: {ID: 78}, metadata: {token: $u}}
      - {call: KV/Range, request: {key: b}, metadata: {token: $u}, response: {count: 0}}
