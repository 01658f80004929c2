import ArgumentParser
import MartletClient
import MartletEtcdAPI
import MartletToolSupport

struct DowngradeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "downgrade", abstract: "Lower the cluster's version of the API",
        subcommands: [Validate.self, Enable.self, Cancel.self])

    struct Validate: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Check whether a downgrade is possible")

        @OptionGroup var target: Target
        @OptionGroup var global: GlobalOptions

        func run() async throws { try await DowngradeCommand.send(.validate, target.version(), global) }
    }

    struct Enable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Begin a downgrade")

        @OptionGroup var target: Target
        @OptionGroup var global: GlobalOptions

        func run() async throws { try await DowngradeCommand.send(.enable, target.version(), global) }
    }

    struct Cancel: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Cancel the downgrade")

        @OptionGroup var global: GlobalOptions

        func run() async throws { try await DowngradeCommand.send(.cancel, "", global) }
    }

    struct Target: ParsableArguments {
        @Argument(help: ArgumentHelp("The version, such as 3.6.", valueName: "target-version"))
        var words: [String] = []

        func version() throws(CommandError) -> String {
            guard let version = words.first, !version.isEmpty else {
                throw .badArguments("TARGET_VERSION not provided")
            }
            guard words.count == 1 else { throw .badArguments("too many arguments") }
            return version
        }
    }

    private static func send(
        _ action: Etcdserverpb_DowngradeRequest.DowngradeAction, _ version: String, _ global: GlobalOptions
    ) async throws {
        let printer = try global.printer()
        var request = Etcdserverpb_DowngradeRequest()
        request.action = action
        request.version = version
        let response = try await global.session { client in try await client.downgrade(request) }
        Output.write(try printer.downgrade(response, action: "\(action)"))
    }
}
