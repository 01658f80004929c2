import MartletAuth
import MartletPrimitives
import MartletWire
import Synchronization
import Testing

/// Tests changes of users and roles, and simple tokens.
@Suite struct AuthTableTests {
    @Test("Authentication needs the user root with the role root, and keeps both")
    func root() throws {
        var table = AuthTable()
        #expect(throws: AuthError.rootUserMissing) { try table.enable() }

        try table.addUser("root", password: "hash", hasNoPassword: false)
        #expect(throws: AuthError.rootRoleMissing) { try table.enable() }

        try table.grant(role: "root", to: "root")
        try table.enable()
        #expect(table.isEnabled)
        #expect(table.revision == 3)
        #expect(throws: AuthError.invalidManagement) { try table.deleteUser("root") }
        #expect(throws: AuthError.invalidManagement) { try table.revoke(role: "root", from: "root") }
        #expect(throws: AuthError.invalidManagement) { try table.deleteRole("root") }

        table.disable()
        #expect(!table.isEnabled)
        #expect(table.revision == 4)
        try table.deleteUser("root")
    }

    @Test("A refused change leaves the revision and the records alone")
    func refusals() throws {
        var table = AuthTable()
        try table.addUser("u", password: "", hasNoPassword: true)
        try table.addRole("r")
        _ = table.takeChanges()

        #expect(throws: AuthError.userEmpty) { try table.addUser("", password: "", hasNoPassword: false) }
        #expect(throws: AuthError.userExists) { try table.addUser("u", password: "", hasNoPassword: false) }
        #expect(throws: AuthError.userNotFound) { try table.grant(role: "r", to: "v") }
        #expect(throws: AuthError.roleNotFound) { try table.grant(role: "s", to: "u") }
        #expect(throws: AuthError.roleNotGranted) { try table.revoke(role: "r", from: "u") }
        #expect(throws: AuthError.roleExists) { try table.addRole("r") }
        #expect(throws: AuthError.roleEmpty) { try table.addRole("") }

        #expect(throws: AuthError.permissionNotGiven) { try table.grant(nil, to: "r") }
        let backwards = AuthPermission(key: "b", rangeEnd: "a")
        #expect(throws: AuthError.invalidManagement) { try table.grant(backwards, to: "r") }
        #expect(throws: AuthError.permissionNotGranted) {
            try table.revokePermission(key: "a", rangeEnd: Bytes(), from: "r")
        }

        #expect(table.revision == 3)
        #expect(table.takeChanges().isEmpty)
    }

    @Test("The stored records give the same table")
    func restore() throws {
        var table = AuthTable()
        var stored: [String: AuthTable.Record] = [:]
        func store() {
            for record in table.takeChanges() {
                switch record {
                case .isEnabled: stored["enabled"] = record
                case .revision: stored["revision"] = record
                case .user(let number, let user): stored["user \(number)"] = user == nil ? nil : record
                case .role(let number, let role): stored["role \(number)"] = role == nil ? nil : record
                }
            }
        }

        for name in ["root", "a", "b"] as [Bytes] { try table.addUser(name, password: name, hasNoPassword: false) }
        for name in ["r", "s"] as [Bytes] {
            try table.addRole(name)
            try table.grant(role: name, to: "a")
            store()
        }

        try table.grant(AuthPermission(type: 2, key: "k", rangeEnd: "l"), to: "r")
        try table.grant(role: "root", to: "root")
        try table.deleteUser("b")
        try table.deleteRole("s")
        try table.enable()
        store()

        let restored = AuthTable(stored: Array(stored.values))
        #expect(restored.revision == table.revision)
        #expect(restored.isEnabled)
        #expect(restored.userNames == ["a", "root"])
        #expect(restored.roleNames == ["r"])
        for name in table.userNames { #expect(restored.user(name) == table.user(name)) }
        #expect(restored.user("a")?.roles == ["r"])
        #expect(restored.role("r") == table.role("r"))
    }

    @Test("Simple tokens live as long as they are used, and end with their user's password")
    func tokens() {
        let tokens = SimpleTokens()
        tokens.timeToLive.store(100, ordering: .relaxed)
        tokens.add("t1", of: "u", now: 0)
        tokens.add("t2", of: "v", now: 0)

        #expect(tokens.user(of: "t1", now: 90) == "u")
        #expect(tokens.user(of: "t1", now: 180) == "u")
        #expect(tokens.user(of: "t2", now: 180) == nil)
        #expect(tokens.user(of: "t3", now: 180) == nil)

        tokens.removeAll(of: "u")
        #expect(tokens.user(of: "t1", now: 181) == nil)
    }
}
