import ArgumentParser
import MartletClient
import MartletEtcdAPI
import MartletToolSupport

struct AuthCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "auth", abstract: "Enable or disable authentication",
        subcommands: [AuthEnableCommand.self, AuthDisableCommand.self, AuthStatusCommand.self])
}

struct AuthEnableCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "enable", abstract: "Enable authentication; the user root must exist",
        usage: "martletctl auth enable [<options>]")

    @Argument var words: [String] = []
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.isEmpty else {
            throw CommandError.badArguments("auth enable command does not accept any arguments")
        }

        try await global.session { client in
            do throws(ClientError) { _ = try await client.authEnable() } catch {
                // Like etcdctl, grants the root role to the user `root` if that role is missing.
                guard error.message == "etcdserver: root user does not have root role" else { throw error }
                var role = Etcdserverpb_AuthRoleAddRequest()
                role.name = "root"
                _ = try await client.roleAdd(role)

                var grant = Etcdserverpb_AuthUserGrantRoleRequest()
                grant.user = "root"
                grant.role = "root"
                _ = try await client.userGrantRole(grant)
                _ = try await client.authEnable()
            }
        }
        Output.write(Array("Authentication Enabled\n".utf8))
    }
}

struct AuthDisableCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "disable", abstract: "Disable authentication", usage: "martletctl auth disable [<options>]")

    @Argument var words: [String] = []
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.isEmpty else {
            throw CommandError.badArguments("auth disable command does not accept any arguments")
        }
        _ = try await global.session { try await $0.authDisable() }
        Output.write(Array("Authentication Disabled\n".utf8))
    }
}

struct AuthStatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Print whether authentication is enabled",
        usage: "martletctl auth status [<options>]")

    @Argument var words: [String] = []
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.isEmpty else {
            throw CommandError.badArguments("auth status command does not accept any arguments")
        }
        let printer = try global.printer()
        Output.write(try printer.authStatus(try await global.session { try await $0.authStatus() }))
    }
}
