import ArgumentParser
import MartletClient
import MartletEtcdAPI
import MartletHost
import MartletHostPlans
import MartletToolSupport
import MartletTransport

struct MemberCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "member", abstract: "List, add, promote, update, replace and remove members",
        subcommands: [
            MemberListCommand.self, MemberAddCommand.self, MemberRemoveCommand.self, MemberUpdateCommand.self,
            MemberPromoteCommand.self, MemberReplaceCommand.self, MemberRecoverCommand.self, AcceptDataLossCommand.self,
        ])
}

struct MemberListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List members")

    @Argument(help: .hidden)
    var words: [String] = []

    @Option(help: "Linearizable (l), or serializable (s), which needs no quorum but may return stale data.")
    var consistency = "l"

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard consistency == "l" || consistency == "s" else {
            throw CommandError.badFeature("unknown consistency flag \"\(consistency)\"")
        }
        let printer = try global.printer()
        let isLinearizable = consistency == "l"
        let response = try await global.session { client in
            try await client.memberList(isLinearizable: isLinearizable)
        }
        Output.write(try printer.memberList(response))
    }
}

struct MemberAddCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add", abstract: "Add a member",
        usage: "martletctl member add NAME --peer-urls URLS [<options>]")

    @Argument(help: ArgumentHelp("The member's name.", valueName: "name"))
    var words: [String] = []

    @Option(help: "The member's peer URLs, separated by commas.")
    var peerUrls = ""

    @Flag(help: "Add the member as a learner, which does not vote.")
    var learner = false

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard let name = words.first else { throw CommandError.badArguments("member name not provided") }
        guard words.count == 1 else { throw CommandError.badArguments("too many arguments") }
        guard !peerUrls.isEmpty else { throw CommandError.badArguments("member peer urls not provided") }

        let printer = try global.printer()
        var request = Etcdserverpb_MemberAddRequest()
        request.peerUrls = try ServerURL.list(peerUrls).map(\.description)
        request.isLearner = learner
        let response = try await global.session { client in try await client.memberAdd(request) }
        Output.write(try printer.memberAdd(response, name: name, advertised: peerUrls))
    }
}

/// Parses a member ID in hexadecimal.
private func memberID(_ words: [String]) throws(CommandError) -> UInt64 {
    guard words.count == 1 else { throw .badArguments("member ID is not provided") }
    guard let id = UInt64(words[0], radix: 16) else {
        let reason = GoText.numberError(words[0], radix: 16, isSigned: false)
        throw .badArguments("bad member ID arg (\(reason)), expecting ID in Hex")
    }
    return id
}

struct MemberRemoveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Remove a member",
        usage: "martletctl member remove MEMBER_ID [<options>]")

    @Argument(help: ArgumentHelp("The member's ID in hexadecimal, or its name.", valueName: "member-id"))
    var words: [String] = []

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1 else { throw CommandError.badArguments("member ID is not provided") }
        let printer = try global.printer()

        let (id, response) = try await global.session { client in
            let id = try await resolveMember(through: client)
            return (id, try await client.memberRemove(id: id))
        }
        Output.write(
            try printer.memberChange(response, response.header, response.members, member: id, change: "removed from"))
    }

    /// Returns the ID of the member that the argument names. An argument that matches no single member is read as an
    /// ID, so that the errors are those of etcdctl.
    private func resolveMember(through client: EtcdClient) async throws -> UInt64 {
        let members = try? await client.memberList(isLinearizable: false).facts
        let found = members?.matching(words[0]) ?? []
        return try found.count == 1 ? found[0].id : memberID(words)
    }
}

struct MemberUpdateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "update", abstract: "Change the peer URLs of a member",
        usage: "martletctl member update MEMBER_ID --peer-urls URLS [<options>]")

    @Argument(help: ArgumentHelp("The member's ID, in hexadecimal.", valueName: "member-id"))
    var words: [String] = []

    @Option(help: "The member's new peer URLs, separated by commas.")
    var peerUrls = ""

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let id = try memberID(words)
        guard !peerUrls.isEmpty else { throw CommandError.badArguments("member peer urls not provided") }
        let printer = try global.printer()
        let urls = try ServerURL.list(peerUrls).map(\.description)
        let response = try await global.session { client in
            try await client.memberUpdate(id: id, peerURLs: urls)
        }
        Output.write(
            try printer.memberChange(response, response.header, response.members, member: id, change: "updated in"))
    }
}

struct MemberPromoteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "promote", abstract: "Promote a learner to a voting member",
        usage: "martletctl member promote MEMBER_ID [<options>]")

    @Argument(help: ArgumentHelp("The member's ID, in hexadecimal.", valueName: "member-id"))
    var words: [String] = []

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let id = try memberID(words)
        let printer = try global.printer()
        let response = try await global.session { client in try await client.memberPromote(id: id) }
        Output.write(
            try printer.memberChange(response, response.header, response.members, member: id, change: "promoted in"))
    }
}
