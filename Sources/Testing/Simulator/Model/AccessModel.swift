import MartletAuth
package import MartletPrimitives
import MartletStateMachine
import MartletWire

/// A change of users and roles.
package enum AccessChange: Hashable, Sendable {
    /// The numbers are those of the protocol.
    package enum Right: Int64, Sendable, CaseIterable { case read, write, both }

    case enable
    case disable
    case addUser(Bytes)
    case deleteUser(Bytes)
    case addRole(Bytes)
    case deleteRole(Bytes)
    case grantRole(user: Bytes, role: Bytes)
    case revokeRole(user: Bytes, role: Bytes)
    case permit(role: Bytes, KeyRange, Right)
    case forbid(role: Bytes, KeyRange)

    var fieldNumber: UInt32 {
        switch self {
        case .enable: InternalRaftRequest.FieldNumber.authEnable
        case .disable: InternalRaftRequest.FieldNumber.authDisable
        case .addUser: InternalRaftRequest.FieldNumber.authUserAdd
        case .deleteUser: InternalRaftRequest.FieldNumber.authUserDelete
        case .addRole: InternalRaftRequest.FieldNumber.authRoleAdd
        case .deleteRole: InternalRaftRequest.FieldNumber.authRoleDelete
        case .grantRole: InternalRaftRequest.FieldNumber.authUserGrantRole
        case .revokeRole: InternalRaftRequest.FieldNumber.authUserRevokeRole
        case .permit: InternalRaftRequest.FieldNumber.authRoleGrantPermission
        case .forbid: InternalRaftRequest.FieldNumber.authRoleRevokePermission
        }
    }

    var body: [UInt8] {
        var proto = PlainMessage()
        switch self {
        case .enable, .disable: break
        case .addUser(let name), .deleteUser(let name), .addRole(let name), .deleteRole(let name): proto.bytes(1, name)
        case .grantRole(let user, let role), .revokeRole(let user, let role):
            proto.bytes(1, user)
            proto.bytes(2, role)
        case .permit(let role, let range, let right):
            var permission = PlainMessage()
            permission.number(1, right.rawValue)
            permission.bytes(2, range.key)
            permission.bytes(3, range.end)
            proto.bytes(1, role)
            proto.message(2, permission.bytes)
        case .forbid(let role, let range):
            proto.bytes(1, role)
            proto.bytes(2, range.key)
            proto.bytes(3, range.end)
        }
        return proto.bytes
    }
}

/// The expected users and roles after the committed entries. The model shares no logic with the target `Auth`, and
/// caches nothing.
struct AccessModel: Sendable {
    typealias Need = (right: AccessChange.Right, range: KeyRange)

    static let root: Bytes = "root"

    private(set) var isEnabled = false
    private(set) var revision: UInt64 = 1
    /// The roles of each user.
    private(set) var users: [Bytes: Set<Bytes>] = [:]
    private(set) var roles: [Bytes: [KeyRange: AccessChange.Right]] = [:]

    /// Applies a change, or returns the expected error.
    mutating func apply(_ change: AccessChange) -> AuthError? {
        switch change {
        case .enable:
            guard let held = users[Self.root] else { return .rootUserMissing }
            guard held.contains(Self.root) else { return .rootRoleMissing }
            isEnabled = true
            return nil
        case .disable:
            guard isEnabled else { return nil }
            isEnabled = false
        case .addUser(let user):
            guard users[user] == nil else { return .userExists }
            users[user] = []
        case .deleteUser(let user): guard users.removeValue(forKey: user) != nil else { return .userNotFound }
        case .addRole(let role):
            guard roles[role] == nil else { return .roleExists }
            roles[role] = [:]
        case .deleteRole(let role):
            guard roles.removeValue(forKey: role) != nil else { return .roleNotFound }
            users = users.mapValues { $0.subtracting([role]) }
        case .grantRole(let user, let role):
            guard let held = users[user] else { return .userNotFound }
            guard role == Self.root || roles[role] != nil else { return .roleNotFound }
            if held.contains(role) { return nil }
            users[user] = held.union([role])
        case .revokeRole(let user, let role):
            guard users[user] != nil else { return .userNotFound }
            guard users[user]?.remove(role) != nil else { return .roleNotGranted }
        case .permit(let role, let range, let right):
            guard roles[role] != nil else { return .roleNotFound }
            roles[role]?[range] = right
        case .forbid(let role, let range):
            guard roles[role] != nil else { return .roleNotFound }
            guard roles[role]?.removeValue(forKey: range) != nil else { return .permissionNotGranted }
        }

        revision += 1
        return nil
    }

    /// The expected refusal of a request in the log; nil if its user may make it.
    func refusal(of request: Request, by caller: Caller, keys: KeyValueModel) -> AuthError? {
        guard isEnabled else { return nil }

        func needs(ofLease lease: Int64) -> [Need] {
            lease == 0 || isRoot(caller) ? [] : keys.keys(ofLease: lease).map { (.write, KeyRange(key: $0)) }
        }

        func needs(of operation: KeyOperation) -> [Need] {
            switch operation {
            case .range(let range): [(.read, range)]
            case .delete(let range, let wantsPrevious): [(wantsPrevious ? .both : .write, range)]
            case .put(let key, _, let lease, let wantsPrevious):
                needs(of: .delete(KeyRange(key: key), wantsPrevious: wantsPrevious)) + needs(ofLease: lease)
            }
        }

        switch request {
        case .single(let operation): return refusal(needs(of: operation), caller)
        case .txn(let compares, let success, let failure):
            let reads = compares.map { KeyOperation.range(KeyRange(key: $0.key)) }
            return refusal((reads + success + failure).flatMap(needs(of:)), caller)
        case .revoke(let lease): return refusal(needs(ofLease: lease), caller)
        // A compaction from before authentication was enabled looks like one of the cluster itself.
        case .compact where caller == .anonymous: return nil
        case .compact, .access:
            if isRoot(caller) { return nil }
            if caller == .anonymous { return .userEmpty }
            return users[caller.name] == nil ? .userNotFound : .permissionDenied
        case .grant, .checkpoint, .alarm, .other: return nil
        }
    }

    func refusal(_ needs: [Need], _ caller: Caller) -> AuthError? {
        guard isEnabled, !needs.isEmpty else { return nil }
        if caller == .anonymous { return .userEmpty }
        if caller.revision < revision { return .oldRevision }

        let isPermitted = isRoot(caller) || needs.allSatisfy { allows(caller.name, $0.right, $0.range) }
        return isPermitted ? nil : .permissionDenied
    }

    private func isRoot(_ caller: Caller) -> Bool { users[caller.name]?.contains(Self.root) == true }

    /// Returns whether the user's roles together grant the right for every key of the range.
    private func allows(_ user: Bytes, _ right: AccessChange.Right, _ range: KeyRange) -> Bool {
        if right == .both { return allows(user, .read, range) && allows(user, .write, range) }

        var granted: [KeyRange] = []
        for role in users[user] ?? [] {
            for (range, given) in roles[role] ?? [:] where given == right || given == .both { granted.append(range) }
        }

        // A gap in the permissions can begin only at the start of the range or at the end of a permission.
        let ends = granted.map { $0.end.isEmpty ? Bytes($0.key.array + [0]) : $0.end }
        return ([range.key] + ends.filter(range.contains)).allSatisfy { key in granted.contains { $0.contains(key) } }
    }
}
