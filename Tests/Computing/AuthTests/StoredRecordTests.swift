import MartletPrimitives
import MartletWire
import Testing

@testable import MartletAuth

/// Members of all releases must store the same bytes for the same changes.
@Suite struct StoredRecordTests {
    private static func name(_ random: inout PRNG) -> Bytes { Bytes([UInt8(97 + random.next() % 6)]) }

    /// The first permissions are in any order and may repeat, as in a record from etcd.
    @Test(arguments: 0..<30 as Range<UInt64>) func rolesAreEncodedLikePlainLists(seed: UInt64) throws {
        var random = PRNG(seed: seed)
        func permission() -> AuthPermission {
            let end: Bytes = ["", "x", "y"][Int(random.next() % 3)]
            return AuthPermission(type: Int32(random.next() % 3), key: Self.name(&random), rangeEnd: end)
        }

        var plain = AuthRole(name: "r", permissions: (0..<seed % 3 * 5).map { _ in permission() })
        if seed % 2 == 0 { plain.permissions.sort { $0.key < $1.key } }
        var table = AuthTable(stored: [.role(1, StoredRole(plain))])

        for step in 0..<100 {
            let next = permission()
            let same = plain.permissions.firstIndex { $0.key == next.key && $0.rangeEnd == next.rangeEnd }
            if same != nil, step % 2 == 0 {
                plain.permissions.removeAll { $0.key == next.key && $0.rangeEnd == next.rangeEnd }
                try table.revokePermission(key: next.key, rangeEnd: next.rangeEnd, from: "r")
            } else {
                let place = same ?? plain.permissions.firstIndex { $0.key > next.key } ?? plain.permissions.count
                plain.permissions.replaceSubrange(place..<place + (same == nil ? 0 : 1), with: [next])
                try table.grant(next, to: "r")
            }

            guard case .role(1, let stored?)? = table.takeChanges().first else { throw AuthError.roleNotFound }
            #expect(stored.encoded() == plain.encoded())
            #expect(table.role("r") == plain)
        }
    }

    @Test(arguments: 0..<10 as Range<UInt64>) func usersAreEncodedLikePlainLists(seed: UInt64) throws {
        var random = PRNG(seed: seed)
        var table = AuthTable()
        var plain = [Bytes: AuthUser]()
        var stored: [UInt64: Bytes] = [:]

        for _ in 0..<300 {
            let user = Self.name(&random)
            let role = Self.name(&random)
            switch random.next() % 8 {
            case 0 where plain[user] != nil:
                try table.deleteUser(user)
                plain[user] = nil
            case 1 where table.role(role) != nil:
                try table.deleteRole(role)
                for name in plain.keys { plain[name]?.roles.removeAll { $0 == role } }
            case 2 where plain[user]?.roles.contains(role) == true:
                try table.revoke(role: role, from: user)
                plain[user]?.roles.removeAll { $0 == role }
            default:
                if plain[user] == nil { try table.addUser(user, password: "hash", hasNoPassword: false) }
                if table.role(role) == nil { try table.addRole(role) }
                try table.grant(role: role, to: user)
                let roles = Set((plain[user]?.roles ?? []) + [role]).sorted()
                plain[user] = AuthUser(name: user, password: "hash", roles: roles)
            }

            for case .user(let number, let record) in table.takeChanges() { stored[number] = record?.encoded() }
            #expect(Set(stored.values) == Set(plain.values.map { $0.encoded() }))
        }
    }

    @Test func spellingsOfOneLetterAreDifferentNames() throws {
        var table = AuthTable()
        for name in ["\u{e9}", "e\u{301}"] as [Bytes] {
            try table.addUser(name, password: "", hasNoPassword: true)
            try table.addRole(name)
        }

        #expect(table.userNames == ["e\u{301}", "\u{e9}"])
        #expect(table.roleNames == table.userNames)
    }

    @Test func theKeysOfALeaseAreReadOnlyAfterAnotherUserHasAttachedOne() throws {
        var table = AuthTable()
        try table.addRole("r")
        try table.grant(AuthPermission(type: AuthPermission.write, key: "a", rangeEnd: "b"), to: "r")
        for (user, role) in [("ann", "r"), ("root", "root")] as [(Bytes, Bytes)] {
            try table.addUser(user, password: "", hasNoPassword: true)
            try table.grant(role: role, to: user)
        }

        var authorizer = Authorizer(table)
        var keys = [Bytes]()
        var reads = 0
        func attach(_ key: Bytes, as user: Bytes) throws {
            try authorizer.checkAttaching(Caller(name: user, revision: .max), to: 1) {
                reads += 1
                return keys
            }
            keys.append(key)
        }

        for key in ["a1", "a2", "a3"] as [Bytes] { try attach(key, as: "ann") }
        #expect(reads == 1)

        try attach("z", as: "root")
        #expect(throws: AuthError.permissionDenied) { try attach("a4", as: "ann") }

        keys.removeLast()
        try attach("a4", as: "ann")

        try authorizer.change { (table) throws(AuthError) in try table.revoke(role: "r", from: "ann") }
        #expect(throws: AuthError.permissionDenied) { try attach("a5", as: "ann") }
    }

    @Test func aTokenThatIsAddedAfterARevocationIsValid() {
        let tokens = SimpleTokens()
        for (token, user) in [("1", "ann"), ("2", "bob")] as [(Bytes, Bytes)] { tokens.add(token, of: user, now: 1) }
        tokens.removeAll(of: "ann")
        tokens.add("3", of: "ann", now: 1)

        for user in ["x", "y", "z", "w"] as [Bytes] {
            #expect((["1", "2", "3"] as [Bytes]).map { tokens.user(of: $0, now: 2) } == [nil, "bob", "ann"])
            tokens.removeAll(of: user)
        }
    }
}
