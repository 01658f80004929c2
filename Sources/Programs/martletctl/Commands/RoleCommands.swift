import ArgumentParser
import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletToolSupport

struct RoleCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "role", abstract: "Add, show, change and delete roles",
        subcommands: [
            RoleAddCommand.self, RoleDeleteCommand.self, RoleGetCommand.self, RoleListCommand.self,
            RoleGrantPermissionCommand.self, RoleRevokePermissionCommand.self,
        ])
}

struct RoleAddCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add", abstract: "Add a role",
        usage: "martletctl role add NAME [<options>]")

    @Argument var words: [String] = []
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1 else {
            throw CommandError.badArguments("role add command requires role name as its argument")
        }
        let printer = try global.printer()
        var request = Etcdserverpb_AuthRoleAddRequest()
        request.name = words[0]
        let response = try await global.session { [request] in try await $0.roleAdd(request) }
        Output.write(try printer.change(response, response.header, "Role \(words[0]) created"))
    }
}

struct RoleDeleteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete", abstract: "Delete a role",
        usage: "martletctl role delete NAME [<options>]")

    @Argument var words: [String] = []
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1 else {
            throw CommandError.badArguments("role delete command requires role name as its argument")
        }
        let printer = try global.printer()
        var request = Etcdserverpb_AuthRoleDeleteRequest()
        request.role = words[0]
        let response = try await global.session { [request] in try await $0.roleDelete(request) }
        Output.write(try printer.change(response, response.header, "Role \(words[0]) deleted"))
    }
}

struct RoleGetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get", abstract: "Print the permissions of a role",
        usage: "martletctl role get NAME [<options>]")

    @Argument var words: [String] = []
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1 else {
            throw CommandError.badArguments("role get command requires role name as its argument")
        }
        let printer = try global.printer()
        var request = Etcdserverpb_AuthRoleGetRequest()
        request.role = words[0]
        let response = try await global.session { [request] in try await $0.roleGet(request) }
        Output.write(try printer.role(response, name: words[0]))
    }
}

struct RoleListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "Print the names of all roles",
        usage: "martletctl role list [<options>]")

    @Argument var words: [String] = []
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 0 else {
            throw CommandError.badArguments("role list command requires no arguments")
        }
        let printer = try global.printer()
        Output.write(try printer.roleList(try await global.session { try await $0.roleList() }))
    }
}

struct RoleGrantPermissionCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "grant-permission", abstract: "Allow a role to read or write keys",
        usage: "martletctl role grant-permission ROLE read|write|readwrite KEY [END] [<options>]")

    @Argument var words: [String] = []
    @Flag(help: "Apply to all keys that begin with the given key.")
    var prefix = false
    @Flag(help: "Apply to the given key and all keys after it.")
    var fromKey = false
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count >= 3 else {
            throw CommandError.badArguments(
                "role grant command requires role name, permission type, and key [endkey] as its argument")
        }

        let printer = try global.printer()
        var request = Etcdserverpb_AuthRoleGrantPermissionRequest()
        request.name = words[0]
        switch words[1].uppercased() {
        case "READ": request.perm.permType = .read
        case "WRITE": request.perm.permType = .write
        case "READWRITE": request.perm.permType = .readwrite
        default: throw CommandError.badArguments("invalid permission type: \(words[1])")
        }

        let range = try permissionRange(Array(words.dropFirst(2)), prefix: prefix, fromKey: fromKey)
        request.perm.key = Data(range.key)
        request.perm.rangeEnd = Data(range.end)

        let response = try await global.session { [request] in try await $0.roleGrantPermission(request) }
        Output.write(try printer.change(response, response.header, "Role \(words[0]) updated"))
    }
}

struct RoleRevokePermissionCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke-permission", abstract: "Revoke a role's permission for a key or range",
        usage: "martletctl role revoke-permission ROLE KEY [END] [<options>]")

    @Argument var words: [String] = []
    @Flag(help: "Apply to all keys that begin with the given key.")
    var prefix = false
    @Flag(help: "Apply to the given key and all keys after it.")
    var fromKey = false
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count >= 2 else {
            throw CommandError.badArguments(
                "role revoke-permission command requires role name and key [endkey] as its argument")
        }

        let printer = try global.printer()
        var request = Etcdserverpb_AuthRoleRevokePermissionRequest()
        request.role = words[0]
        let range = try permissionRange(Array(words.dropFirst(1)), prefix: prefix, fromKey: fromKey)
        request.key = Data(range.key)
        request.rangeEnd = Data(range.end)
        let response = try await global.session { [request] in try await $0.roleRevokePermission(request) }

        let keys =
            range.end.isEmpty
            ? "key \(words[1])"
            : "range " + String(decoding: Printer.range(RawText.bytes(words[1]), range.end), as: UTF8.self)
        Output.write(
            try printer.change(response, response.header, "Permission of \(keys) is revoked from role \(words[0])"))
    }
}

/// Builds a permission's key range from a key, an optional range end, `--prefix` and `--from-key`.
private func permissionRange(
    _ words: [String], prefix: Bool, fromKey: Bool
) throws(CommandError) -> (key: [UInt8], end: [UInt8]) {
    if prefix, fromKey { throw .badArguments("--from-key and --prefix flags are mutually exclusive") }

    let key = RawText.bytes(words[0])
    // Without a key, the flags mean all keys.
    if key.isEmpty { return ([0], prefix || fromKey ? [0] : []) }
    guard words.count > 1 else {
        if prefix { return (key, KeyRange.prefixEnd(key)) }
        return (key, fromKey ? [0] : [])
    }

    if prefix { throw .badArguments("unexpected endkey argument with --prefix flag") }
    if fromKey { throw .badArguments("unexpected endkey argument with --from-key flag") }
    return (key, RawText.bytes(words[1]))
}
