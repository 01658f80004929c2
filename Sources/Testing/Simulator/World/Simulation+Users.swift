import MartletAuth
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine

/// Requests have users, and the clients change users and roles while they work.
extension Simulation {
    /// Lets a member decide on a read, and checks the decision.
    func permitsRead(_ range: KeyRange, by user: Bytes, floor: LogIndex, _ driver: MemberDriver) throws(Violation)
        -> Bool
    {
        guard options.changesUsers else { return true }

        let caller = driver.permissions.caller(named: user)
        let refusal = range.key.withUnsafeBytes { key in
            range.end.withUnsafeBytes { end -> RequestError? in
                if caller == .anonymous { return nil }
                do throws(RequestError) {
                    try driver.checkReadWithBug(caller, key: key, end: end)
                    return nil
                } catch { return error }
            }
        }

        try AuthorizationChecker.checkRead(
            range, by: user, refusal: refusal, applied: driver.core.store.appliedIndex, floor: floor, in: history)

        if refusal != nil {
            counters.readsDenied += 1
        } else if caller != .anonymous, user != AccessModel.root {
            counters.readsPermitted += 1
        }
        return refusal == nil
    }

    /// Counts the response to a client's write.
    func countAccess(_ request: Request, by user: Bytes, _ response: Response) {
        switch (request, response.authError) {
        case (_, .permissionDenied): counters.writesDenied += 1
        case (_, .oldRevision): counters.writesOvertaken += 1
        case (.access, nil): counters.accessChanges += 1
        case (.txn, nil) where history.access.isEnabled && user != AccessModel.root: counters.writesPermitted += 1
        default: break
        }
    }
}

extension Client {
    private static let users: [Bytes] = ["ann", "bob"]
    private static let roles: [Bytes] = ["red", "blue"]
    /// The ranges for permissions. Two of them each cover a part of the pods, and together cover all.
    private static let ranges = [
        KeyRange(prefix: "/registry/"), pods, events, KeyRange(key: pods.key, end: key(1)),
        KeyRange(key: key(1), end: pods.end), KeyRange(key: key(0)),
    ]

    /// Draws the user of the next request. Returns the request if it is a change of users and roles.
    mutating func planAccess(_ access: AccessModel) -> Plan? {
        let isChange = revoked == nil && random.chance(oneIn: access.isEnabled ? 4 : 2)
        // Sometimes a user other than root tries a change.
        let isRoot = random.next(in: 0..<8) < (isChange ? 7 : 2)
        user = isRoot ? AccessModel.root : pick(Self.users)
        return isChange ? .write(.access(change(access)), key: nil) : nil
    }

    /// Draws a change. Prefers missing users, roles and permissions, so that most of a run has authentication and users
    /// with some rights.
    private mutating func change(_ access: AccessModel) -> AccessChange {
        guard let rootRoles = access.users[AccessModel.root] else { return .addUser(AccessModel.root) }
        if rootRoles.isEmpty { return .grantRole(user: AccessModel.root, role: AccessModel.root) }

        let user = pick(Self.users)
        let role = pick(Self.roles)
        let range = pick(Self.ranges)
        if !random.chance(oneIn: 8) {
            guard let permissions = access.roles[role] else { return .addRole(role) }
            guard let held = access.users[user] else { return .addUser(user) }
            if permissions.isEmpty { return .permit(role: role, range, .both) }
            if held.isEmpty { return .grantRole(user: user, role: role) }
            if !access.isEnabled { return .enable }
        }

        switch random.next(in: 0..<20) {
        case 0: return .disable
        case 1: return .deleteUser(user)
        case 2: return .deleteRole(role)
        case 3..<6: return .grantRole(user: user, role: role)
        case 6..<8: return .revokeRole(user: user, role: role)
        case 8..<12: return .forbid(role: role, range)
        default: return .permit(role: role, range, pick(AccessChange.Right.allCases))
        }
    }

    private mutating func pick<Item>(_ items: [Item]) -> Item { items[random.next(in: 0..<items.count)] }
}
