import ArgumentParser
import MartletClient
import MartletEtcdAPI
import MartletToolSupport

struct UserCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "user", abstract: "Add, show, change and delete users",
        subcommands: [
            UserAddCommand.self, UserDeleteCommand.self, UserGetCommand.self, UserListCommand.self,
            UserPasswordCommand.self, UserGrantRoleCommand.self, UserRevokeRoleCommand.self,
        ])
}

struct UserAddCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add", abstract: "Add a user",
        usage: "martletctl user add NAME[:PASSWORD] [<options>]")

    @Argument var words: [String] = []
    @Flag(
        inversion: .prefixedNo,
        help: "Ask for the password on the terminal, twice. Otherwise read it from standard input.")
    var interactive = true
    @Option(help: "The new user's password, instead of a prompt.")
    var newUserPassword = ""
    @Flag(help: "Add a user without a password, who authenticates only with a certificate.")
    var noPassword = false
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1 else {
            throw CommandError.badArguments("user add command requires user name as its argument")
        }

        let printer = try global.printer()
        var request = Etcdserverpb_AuthUserAddRequest()
        request.name = words[0]
        request.options.noPassword = noPassword
        if !noPassword {
            if !newUserPassword.isEmpty {
                request.password = newUserPassword
            } else if let colon = words[0].firstIndex(of: ":") {
                request.name = String(words[0][..<colon])
                request.password = String(words[0][words[0].index(after: colon)...])
                if request.name.isEmpty { throw CommandError.badArguments("empty user name is not allowed") }
            } else {
                request.password = try newPassword(of: words[0], isInteractive: interactive)
            }
        }

        let response = try await global.session { [request] in try await $0.userAdd(request) }
        Output.write(try printer.change(response, response.header, "User \(request.name) created"))
    }
}

struct UserDeleteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete", abstract: "Delete a user",
        usage: "martletctl user delete NAME [<options>]")

    @Argument var words: [String] = []
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1 else {
            throw CommandError.badArguments("user delete command requires user name as its argument")
        }

        let printer = try global.printer()
        var request = Etcdserverpb_AuthUserDeleteRequest()
        request.name = words[0]
        let response = try await global.session { [request] in try await $0.userDelete(request) }
        Output.write(try printer.change(response, response.header, "User \(words[0]) deleted"))
    }
}

struct UserGetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get", abstract: "Print the roles of a user",
        usage: "martletctl user get NAME [<options>]")

    @Argument var words: [String] = []
    @Flag(help: "Print the permissions of the roles.")
    var detail = false
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1 else {
            throw CommandError.badArguments("user get command requires user name as its argument")
        }

        let printer = try global.printer()
        var request = Etcdserverpb_AuthUserGetRequest()
        request.name = words[0]
        let response = try await global.session { [request] in try await $0.userGet(request) }
        guard detail else { return Output.write(try printer.user(response, name: words[0])) }

        Output.write(Array("User: \(words[0])\n".utf8))
        for role in response.roles {
            var request = Etcdserverpb_AuthRoleGetRequest()
            request.role = role
            let response = try await global.session { [request] in try await $0.roleGet(request) }
            Output.write(Array("\n".utf8) + (try printer.role(response, name: role)))
        }
    }
}

struct UserListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "Print the names of all users",
        usage: "martletctl user list [<options>]")

    @Argument var words: [String] = []
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 0 else {
            throw CommandError.badArguments("user list command requires no arguments")
        }
        let printer = try global.printer()
        Output.write(try printer.userList(try await global.session { try await $0.userList() }))
    }
}

struct UserPasswordCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "passwd", abstract: "Change the password of a user",
        usage: "martletctl user passwd NAME [<options>]")

    @Argument var words: [String] = []
    @Flag(
        inversion: .prefixedNo,
        help: "Ask for the password on the terminal, twice. Otherwise read it from standard input.")
    var interactive = true
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1 else {
            throw CommandError.badArguments("user passwd command requires user name as its argument")
        }

        let printer = try global.printer()
        var request = Etcdserverpb_AuthUserChangePasswordRequest()
        request.name = words[0]
        request.password = try newPassword(of: words[0], isInteractive: interactive)
        let response = try await global.session { [request] in try await $0.userChangePassword(request) }
        Output.write(try printer.change(response, response.header, "Password updated"))
    }
}

struct UserGrantRoleCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "grant-role", abstract: "Grant a role to a user",
        usage: "martletctl user grant-role USER ROLE [<options>]")

    @Argument var words: [String] = []
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 2 else {
            throw CommandError.badArguments("user grant command requires user name and role name as its argument")
        }

        let printer = try global.printer()
        var request = Etcdserverpb_AuthUserGrantRoleRequest()
        request.user = words[0]
        request.role = words[1]
        let response = try await global.session { [request] in try await $0.userGrantRole(request) }
        let message = "Role \(words[1]) is granted to user \(words[0])"
        Output.write(try printer.change(response, response.header, message))
    }
}

struct UserRevokeRoleCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke-role", abstract: "Revoke a role from a user",
        usage: "martletctl user revoke-role USER ROLE [<options>]")

    @Argument var words: [String] = []
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 2 else {
            throw CommandError.badArguments("user revoke-role requires user name and role name as its argument")
        }

        let printer = try global.printer()
        var request = Etcdserverpb_AuthUserRevokeRoleRequest()
        request.name = words[0]
        request.role = words[1]
        let response = try await global.session { [request] in try await $0.userRevokeRole(request) }
        let message = "Role \(words[1]) is revoked from user \(words[0])"
        Output.write(try printer.change(response, response.header, message))
    }
}

/// Reads a new password: twice on the terminal, or the first word of standard input.
private func newPassword(of user: String, isInteractive: Bool) throws(CommandError) -> String {
    guard isInteractive else {
        let word = (StandardInput.readSingleLine() ?? []).split(separator: UInt8(ascii: " ")).first ?? []
        // etcdctl accepts an empty password here too.
        if word.isEmpty { Output.error("Warning: the password is empty, so anybody can log in as \(user).") }
        return String(decoding: word, as: UTF8.self)
    }

    guard let first = readPassword(prompt: "Password of \(user): ") else {
        throw .badArguments("failed to ask password: EOF")
    }
    if first.isEmpty { throw .badArguments("empty password") }
    let second = readPassword(prompt: "Type password of \(user) again for confirmation: ")
    guard first == second else { throw .badArguments("given passwords are different") }
    return String(decoding: first, as: UTF8.self)
}
