// Auth: users, roles, their permissions, and tokens.
//
// Purpose: `AuthTable` is the replicated part. It changes only by applied log entries and is equal on every member.
// `Authorizer` decides whether a user may do something, at one state of the table. `SimpleTokens` are the tokens that
// this member knows: they are issued through the log and expire by the member's own clock.
//
// Owner: the apply thread changes the table and publishes copies (`PublishedAuth`). Every thread that checks
// permissions has an `Authorizer` of its own.
//
// Invariants:
// - Every change but `enable` raises the revision.
// - A refused change leaves the table as it was.
// - While authentication is enabled, a user `root` with the role `root` exists.

import HashTreeCollections
package import MartletPrimitives
package import MartletWire

/// The users and roles of the cluster, with etcd's rules for their changes. See the head of this file.
package struct AuthTable: Sendable {
    /// A record to be stored. Users and roles are stored by number, because a name may be longer than a key.
    package enum Record: Sendable {
        case isEnabled(Bool)
        case revision(UInt64)
        /// Nil removes the user.
        case user(UInt64, StoredUser?)
        /// Nil removes the role.
        case role(UInt64, StoredRole?)
    }

    /// A user or a role, with the auth revision that it was added at.
    private struct Numbered<Value: Sendable>: Sendable {
        var number: UInt64
        var value: Value
    }

    /// The name of the first user and of the role that may do everything.
    package static let root: Bytes = "root"

    package private(set) var isEnabled = false
    /// Counts the changes. etcd begins with 1.
    package private(set) var revision: UInt64 = 1
    // These are trees, because every change is published as a copy of the table. A `Dictionary` would be copied whole.
    private var usersByName: TreeDictionary<Bytes, Numbered<StoredUser>> = [:]
    private var rolesByName: TreeDictionary<Bytes, Numbered<StoredRole>> = [:]
    /// The names of the users that have a role, by the role's name.
    private var holders: TreeDictionary<Bytes, TreeSet<Bytes>> = [:]
    /// Changes since `takeChanges`, in order.
    private var changes: [Record] = []

    package init() {}

    /// Restores a table from its stored records, in any order.
    package init(stored records: [Record]) {
        for record in records {
            switch record {
            case .isEnabled(let value): isEnabled = value
            case .revision(let value): revision = value
            case .user(let number, let user):
                guard let user else { continue }
                usersByName[user.name] = Numbered(number: number, value: user)
                for role in user.roles.elements {
                    holders[role.bytes, default: []].insert(user.name)
                }
            case .role(let number, let role):
                if let role {
                    rolesByName[role.name] = Numbered(number: number, value: role)
                }
            }
        }
    }

    /// Hands over the records that have changed since the last call.
    package mutating func takeChanges() -> [Record] {
        defer { changes = [] }
        return changes
    }

    package func user(_ name: Bytes) -> AuthUser? { usersByName[name]?.value.value }
    package func role(_ name: Bytes) -> AuthRole? { rolesByName[name]?.value.value }

    /// Returns whether a user has the role `root`; nil for an unknown user.
    func isRoot(_ name: Bytes) -> Bool? {
        usersByName[name].map { _ in holders[Self.root]?.contains(name) == true }
    }

    /// The names of all users, in ascending order.
    package var userNames: [Bytes] { usersByName.keys.sorted() }
    /// The names of all roles, in ascending order.
    package var roleNames: [Bytes] { rolesByName.keys.sorted() }

    // MARK: Authentication as a whole

    package mutating func enable() throws(AuthError) {
        if isEnabled { return }
        guard let hasRole = isRoot(Self.root) else { throw .rootUserMissing }
        guard hasRole else { throw .rootRoleMissing }

        isEnabled = true
        changes.append(.isEnabled(true))
    }

    package mutating func disable() {
        guard isEnabled else { return }
        isEnabled = false
        commit([.isEnabled(false)])
    }

    // MARK: Users

    /// - Parameter password: the bcrypt hash.
    package mutating func addUser(_ name: Bytes, password: Bytes, hasNoPassword: Bool) throws(AuthError) {
        if name.isEmpty { throw .userEmpty }
        if usersByName[name] != nil { throw .userExists }

        let user = AuthUser(
            name: name, password: hasNoPassword ? Bytes() : password,
            options: AuthUserOptions(hasNoPassword: hasNoPassword))
        let added = Numbered(number: revision + 1, value: StoredUser(user))
        usersByName[name] = added
        commit([.user(added.number, added.value)])
    }

    package mutating func deleteUser(_ name: Bytes) throws(AuthError) {
        if isEnabled, name == Self.root { throw .invalidManagement }
        guard let removed = usersByName.removeValue(forKey: name) else { throw .userNotFound }

        for role in removed.value.roles.elements { removeHolder(of: role.bytes, named: name) }
        commit([.user(removed.number, nil)])
    }

    /// - Parameter password: the bcrypt hash. A user without a password gets none.
    package mutating func changePassword(of name: Bytes, to password: Bytes) throws(AuthError) {
        try changeUser(name) { user throws(AuthError) in user.password = user.hasNoPassword ? Bytes() : password }
    }

    package mutating func grant(role: Bytes, to name: Bytes) throws(AuthError) {
        guard let user = usersByName[name]?.value else { throw .userNotFound }
        // The role `root` needs no record.
        if role != Self.root, rolesByName[role] == nil { throw .roleNotFound }
        if user.has(role: role) { return }

        try changeUser(name) { user throws(AuthError) in
            if !user.roles.isSorted {
                user.roles = EncodedList(user.roles.elements.sorted { $0.bytes < $1.bytes })
            }
            user.roles.insert(AuthName(role))
        }
        holders[role, default: []].insert(name)
    }

    package mutating func revoke(role: Bytes, from name: Bytes) throws(AuthError) {
        if isEnabled, name == Self.root, role == Self.root { throw .invalidManagement }

        try changeUser(name) { user throws(AuthError) in
            guard let position = user.roles.positions(of: role).first else { throw .roleNotGranted }
            user.roles.remove(at: position)
        }
        removeHolder(of: role, named: name)
    }

    /// Removes a user from the holders of a role, unless the user still has it: a record from etcd can name a role
    /// twice.
    private mutating func removeHolder(of role: Bytes, named name: Bytes) {
        guard usersByName[name]?.value.has(role: role) != true else { return }

        holders[role, default: []].remove(name)
        if holders[role]?.isEmpty == true { holders[role] = nil }
    }

    private mutating func changeUser(
        _ name: Bytes, _ change: (inout StoredUser) throws(AuthError) -> Void
    ) throws(AuthError) {
        guard var changed = usersByName[name] else { throw .userNotFound }
        try change(&changed.value)
        usersByName[name] = changed
        commit([.user(changed.number, changed.value)])
    }

    // MARK: Roles

    package mutating func addRole(_ name: Bytes) throws(AuthError) {
        if name.isEmpty { throw .roleEmpty }
        if rolesByName[name] != nil { throw .roleExists }

        let added = Numbered(number: revision + 1, value: StoredRole(AuthRole(name: name)))
        rolesByName[name] = added
        commit([.role(added.number, added.value)])
    }

    /// Removes a role, from its users too.
    package mutating func deleteRole(_ name: Bytes) throws(AuthError) {
        if isEnabled, name == Self.root { throw .invalidManagement }
        guard let removed = rolesByName.removeValue(forKey: name) else { throw .roleNotFound }

        var records: [Record] = [.role(removed.number, nil)]
        for userName in (holders[name] ?? []).sorted() {
            guard var user = usersByName[userName], let position = user.value.roles.positions(of: name).first else {
                continue
            }
            user.value.roles.remove(at: position)
            usersByName[userName] = user
            removeHolder(of: name, named: userName)
            records.append(.user(user.number, user.value))
        }

        commit(records)
    }

    /// Adds a permission, or changes the type of one with the same range.
    package mutating func grant(_ permission: AuthPermission?, to name: Bytes) throws(AuthError) {
        guard let permission else { throw .permissionNotGiven }
        guard KeyRanges.isValid(permission) else { throw .invalidManagement }

        try changeRole(name) { role throws(AuthError) in
            if let same = role.positions(key: permission.key, rangeEnd: permission.rangeEnd).first {
                role.permissions.update(at: same, to: permission)
            } else {
                role.permissions.insert(permission)
            }
        }
    }

    package mutating func revokePermission(key: Bytes, rangeEnd: Bytes, from name: Bytes) throws(AuthError) {
        try changeRole(name) { role throws(AuthError) in
            let positions = role.positions(key: key, rangeEnd: rangeEnd)
            if positions.isEmpty { throw .permissionNotGranted }
            for position in positions.reversed() { role.permissions.remove(at: position) }
        }
    }

    private mutating func changeRole(
        _ name: Bytes, _ change: (inout StoredRole) throws(AuthError) -> Void
    ) throws(AuthError) {
        guard var changed = rolesByName[name] else { throw .roleNotFound }
        try change(&changed.value)
        rolesByName[name] = changed
        commit([.role(changed.number, changed.value)])
    }

    /// Records a change at the next revision.
    private mutating func commit(_ records: [Record]) {
        revision += 1
        changes += records
        changes.append(.revision(revision))
    }
}
