import MartletAuth
import MartletPrimitives
import MartletWire
import Testing

/// Tests which keys and ranges a user's roles allow.
@Suite struct AuthorizerTests {
    private static let user = Caller(name: "u", revision: .max)

    /// Runs permission checks for the user `u`.
    private final class Checks {
        var authorizer: Authorizer

        /// Grants these permissions to the user, split between two roles.
        init(_ permissions: [AuthPermission]) throws {
            var table = AuthTable()
            try table.addUser("u", password: "", hasNoPassword: true)
            for (number, permission) in permissions.enumerated() {
                let role: Bytes = number % 2 == 0 ? "even" : "odd"
                if table.role(role) == nil {
                    try table.addRole(role)
                    try table.grant(role: role, to: "u")
                }
                try table.grant(permission, to: role)
            }
            authorizer = Authorizer(table)
        }

        func refusal(
            _ key: Bytes, _ end: Bytes = Bytes(), writes: Bool = false, by caller: Caller = AuthorizerTests.user
        ) -> AuthError? {
            key.withUnsafeBytes { key in
                end.withUnsafeBytes { end in
                    do throws(AuthError) {
                        if writes {
                            try authorizer.checkWrite(caller, key: key, end: end)
                        } else {
                            try authorizer.checkRead(caller, key: key, end: end)
                        }
                        return nil
                    } catch {
                        return error
                    }
                }
            }
        }

        func allows(_ key: Bytes, _ end: Bytes = Bytes(), writes: Bool = false) -> Bool {
            refusal(key, end, writes: writes) == nil
        }
    }

    /// The test's key space: all keys of one or two letters from a, b and c.
    private static let keys: [Bytes] = {
        let letters: [UInt8] = [0x61, 0x62, 0x63]
        return (letters.map { [$0] } + letters.flatMap { first in letters.map { [first, $0] } }).map { Bytes($0) }
            .sorted()
    }()

    private func contains(_ permission: AuthPermission, _ key: Bytes) -> Bool {
        if permission.rangeEnd.isEmpty { return key == permission.key }
        return permission.key <= key && (permission.rangeEnd == Bytes([0]) || key < permission.rangeEnd)
    }

    @Test("A range is allowed when the permissions cover it together", arguments: 0..<60 as Range<UInt64>)
    func ranges(seed: UInt64) throws {
        var random = PRNG(seed: seed)
        func pick() -> Bytes { Self.keys[Int(random.next() % UInt64(Self.keys.count))] }
        var permissions: [AuthPermission] = []
        while permissions.count < Int(seed % 5) + 1 {
            let end = [Bytes(), Bytes([0]), pick(), pick()][Int(random.next() % 4)]
            let permission = AuthPermission(type: Int32(random.next() % 3), key: pick(), rangeEnd: end)
            // A further grant for the same range would replace the first.
            if permissions.contains(where: { $0.key == permission.key && $0.rangeEnd == end }) { continue }
            if end.isEmpty || end == Bytes([0]) || permission.key < end { permissions.append(permission) }
        }

        let checks = try Checks(permissions)
        for key in Self.keys {
            let readers = permissions.filter { $0.type != AuthPermission.write }
            #expect(checks.allows(key) == readers.contains { contains($0, key) })
            let writers = permissions.filter { $0.type != AuthPermission.read }
            #expect(checks.allows(key, writes: true) == writers.contains { contains($0, key) })
        }

        // An allowed range must not contain a forbidden key.
        for start in Self.keys {
            for end in Self.keys + [Bytes([0])] where checks.allows(start, end) {
                let asked = AuthPermission(key: start, rangeEnd: end)
                for key in Self.keys where contains(asked, key) { #expect(checks.allows(key)) }
            }
        }
    }

    @Test("Ranges that touch allow a request over both")
    func unions() throws {
        let checks = try Checks([
            AuthPermission(key: "a", rangeEnd: "c"), AuthPermission(key: "c", rangeEnd: "e"), AuthPermission(key: "e"),
        ])

        #expect(checks.allows("a", "e"))
        #expect(checks.allows("a", Bytes([0x65, 0])))
        #expect(!checks.allows("a", "f"))
        #expect(!checks.allows("a", Bytes([0])))
        #expect(!checks.allows("A", "b"))
    }

    @Test("Users without a name, of old tokens and without the role root are told apart")
    func refusals() throws {
        let checks = try Checks([AuthPermission(key: "a")])
        let revision = checks.authorizer.table.revision

        #expect(checks.refusal("a", by: .anonymous) == .userEmpty)
        #expect(checks.refusal("a", by: Caller(name: "u", revision: revision - 1)) == .oldRevision)
        #expect(checks.refusal("a", by: Caller(name: "u", revision: revision)) == nil)
        #expect(checks.refusal("a", by: Caller(name: "nobody", revision: revision)) == .permissionDenied)

        #expect(throws: AuthError.permissionDenied) { try checks.authorizer.checkRoot(Self.user) }
        #expect(throws: AuthError.userNotFound) {
            try checks.authorizer.checkRoot(Caller(name: "nobody", revision: revision))
        }

        try checks.authorizer.change { (table) throws(AuthError) in try table.grant(role: AuthTable.root, to: "u") }
        try checks.authorizer.checkRoot(Self.user)
        #expect(checks.allows("z", Bytes([0]), writes: true))
    }
}
