import MartletAuth
import MartletFakes
import MartletLeasing
import MartletMVCC
import MartletPrimitives
import MartletStateMachine
import MartletWire
import Testing

/// Users and roles in the state machine: entry by entry, on a memory backend.
@Suite struct AuthorizationTests {
    private typealias Field = InternalRaftRequest.FieldNumber

    private final class Machine {
        let store: Store
        let lessor = Lessor()
        let stateMachine: StateMachine

        init() throws {
            store = try Store.open(backend: MemoryBackend())
            stateMachine = try Self.stateMachine(store, lessor)
        }

        static func stateMachine(_ store: Store, _ lessor: Lessor) throws -> StateMachine {
            try StateMachine(
                store: store, lessor: lessor, identity: StateMachine.Identity(clusterID: 1, memberID: MemberID(1)))
        }

        var revision: UInt64 { stateMachine.auth.table.revision }

        /// Applies a request, and returns why it is refused.
        @discardableResult
        func apply(_ fieldNumber: UInt32, _ body: Bytes, by caller: Caller = .anonymous) throws -> RequestError? {
            let payload = InternalRaftRequest.encode(
                id: 1, fieldNumber: fieldNumber, body: body, userName: caller.name, authRevision: caller.revision)
            let index = store.appliedIndex.advanced(by: 1)
            let result = try stateMachine.apply(index: index, term: Term(1), payload: payload, now: 0)
            guard case .refused(let error) = result.outcome else { return nil }
            return error
        }

        func put(_ key: Bytes, lease: Int64 = 0, by caller: Caller) throws -> RequestError? {
            let body = key.withUnsafeBytes { PutRequestView(key: $0, value: .empty, lease: lease).encoded() }
            return try apply(Field.put, body, by: caller)
        }
    }

    /// A machine with authentication, the user `u`, and the role `r` for the key `a`.
    private func makeMachine() throws -> Machine {
        let machine = try Machine()
        for name in ["root", "u"] as [Bytes] {
            var request = AuthPasswordRequest()
            request.name = name
            request.hasNoPassword = name == "u"
            try machine.apply(Field.authUserAdd, request.encoded(addsUser: true))
        }

        try machine.apply(Field.authRoleAdd, AuthNamesRequest(first: "r").encoded())
        let permission = AuthPermission(type: AuthPermission.readWrite, key: "a")
        try machine.apply(
            Field.authRoleGrantPermission, AuthGrantPermissionRequest(role: "r", permission: permission).encoded())
        try machine.apply(Field.authUserGrantRole, AuthNamesRequest(first: "root", second: "root").encoded())
        try machine.apply(Field.authUserGrantRole, AuthNamesRequest(first: "u", second: "r").encoded())

        #expect(try machine.apply(Field.authEnable, Bytes()) == nil)
        return machine
    }

    @Test("A request counts with the roles of the moment in which it is applied")
    func changesUnderway() throws {
        let machine = try makeMachine()
        let before = Caller(name: "u", revision: machine.revision)
        #expect(try machine.put("a", by: before) == nil)
        #expect(try machine.put("b", by: before) == .auth(.permissionDenied))
        #expect(try machine.put("a", by: .anonymous) == .auth(.userEmpty))

        let root = Caller(name: "root", revision: machine.revision)
        let revocation = AuthNamesRequest(first: "u", second: "r").encoded()
        #expect(try machine.apply(Field.authUserRevokeRole, revocation, by: before) == .auth(.permissionDenied))
        #expect(try machine.apply(Field.authUserRevokeRole, revocation, by: root) == nil)

        #expect(try machine.put("a", by: before) == .auth(.oldRevision))
        #expect(try machine.put("a", by: Caller(name: "u", revision: machine.revision)) == .auth(.permissionDenied))
        #expect(machine.store.currentRevision == 2)
    }

    @Test("A lease belongs to those who may write its keys, and to the cluster when it has run out")
    func leases() throws {
        let machine = try makeMachine()
        let root = Caller(name: "root", revision: machine.revision)
        let user = Caller(name: "u", revision: machine.revision)
        for id in [7, 8] as [Int64] {
            try machine.apply(Field.leaseGrant, LeaseGrantRequest(timeToLiveSeconds: 60, id: id).encoded())
        }

        #expect(try machine.put("z", lease: 7, by: root) == nil)
        #expect(try machine.put("a", lease: 7, by: user) == .auth(.permissionDenied))
        #expect(try machine.put("a", lease: 8, by: user) == nil)

        let revocation = LeaseRevokeRequest(id: 7).encoded()
        #expect(try machine.apply(Field.leaseRevoke, revocation, by: user) == .auth(.permissionDenied))
        #expect(try machine.apply(Field.leaseRevoke, LeaseRevokeRequest(id: 8).encoded(), by: user) == nil)
        #expect(try machine.apply(Field.leaseRevoke, revocation, by: .cluster) == nil)
    }

    @Test("A restarted member knows the same users and roles")
    func restart() throws {
        let machine = try makeMachine()
        let before = machine.stateMachine.auth.table
        let after = try Machine.stateMachine(machine.store, Lessor()).auth.table

        #expect(after.isEnabled)
        #expect(after.revision == before.revision)
        #expect(after.userNames == ["root", "u"])
        #expect(after.roleNames == ["r"])
        for name in after.userNames { #expect(after.user(name) == before.user(name)) }
        #expect(after.role("r") == before.role("r"))
    }

    @Test("Every member knows a token that went through the log, until its user is deleted")
    func tokens() throws {
        let machine = try makeMachine()
        var root: Caller { Caller(name: "root", revision: machine.revision) }
        let request = AuthenticateRequest(name: "root", simpleToken: "prefix").encoded()
        #expect(try machine.apply(Field.authenticate, request) == nil)
        let token = Bytes(utf8: "prefix.\(machine.store.appliedIndex.rawValue)")
        #expect(machine.stateMachine.auth.tokens.user(of: token, now: 0) == "root")

        let other = AuthenticateRequest(name: "u", simpleToken: "x").encoded()
        #expect(try machine.apply(Field.authenticate, other) == .auth(.authenticationFailed))

        var guest = AuthPasswordRequest()
        guest.name = "guest"
        #expect(try machine.apply(Field.authUserAdd, guest.encoded(addsUser: true), by: root) == nil)
        let login = AuthenticateRequest(name: "guest", simpleToken: "visit").encoded()
        #expect(try machine.apply(Field.authenticate, login) == nil)
        let guestToken = Bytes(utf8: "visit.\(machine.store.appliedIndex.rawValue)")
        #expect(machine.stateMachine.auth.tokens.user(of: guestToken, now: 0) == "guest")

        #expect(try machine.apply(Field.authUserDelete, AuthNamesRequest(first: "guest").encoded(), by: root) == nil)
        #expect(machine.stateMachine.auth.tokens.user(of: guestToken, now: 0) == nil)
        #expect(machine.stateMachine.auth.tokens.user(of: token, now: 0) == "root")

        #expect(try machine.apply(Field.authDisable, Bytes(), by: root) == nil)
        #expect(machine.stateMachine.auth.tokens.user(of: token, now: 0) == nil)
        #expect(try machine.apply(Field.authenticate, request) == .auth(.notEnabled))
        #expect(try machine.put("b", by: .anonymous) == nil)
    }
}
