import ArgumentParser
import MartletClient
import MartletDataTransfer
import MartletEtcdAPI
import MartletToolSupport
import MartletTransport
import MartletVersioning

struct AlarmCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "alarm", abstract: "List and disarm alarms",
        subcommands: [AlarmListCommand.self, AlarmDisarmCommand.self])
}

struct AlarmListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "list", abstract: "List alarms")

    @Argument(help: .hidden)
    var words: [String] = []

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.isEmpty else { throw CommandError.badArguments("alarm list command accepts no arguments") }
        let printer = try global.printer()
        let response = try await global.session { client in
            try await client.alarm(Etcdserverpb_AlarmRequest())
        }
        Output.write(try printer.alarm(response))
    }
}

struct AlarmDisarmCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "disarm", abstract: "Disarm all alarms")

    @Argument(help: .hidden)
    var words: [String] = []

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.isEmpty else { throw CommandError.badArguments("alarm disarm command accepts no arguments") }
        let printer = try global.printer()
        let response = try await global.session { client in
            // The result has no header, as in etcdctl.
            var disarmed = Etcdserverpb_AlarmResponse()
            for alarm in try await client.alarm(Etcdserverpb_AlarmRequest()).alarms {
                var request = Etcdserverpb_AlarmRequest()
                request.action = .deactivate
                request.memberID = alarm.memberID
                request.alarm = alarm.alarm
                disarmed.alarms += try await client.alarm(request).alarms
            }
            return disarmed
        }
        Output.write(try printer.alarm(response))
    }
}

struct DefragCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "defrag",
        abstract: "Return the free space of members' stores to the file system")

    @Argument(help: .hidden)
    var words: [String] = []

    @Flag(help: "Use the endpoints of all members.")
    var cluster = false

    @Option(
        help: "A stopped member's directory. Its store is rewritten, which erases compacted values.",
        completion: .directory)
    var dataDir = ""

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard dataDir.isEmpty else {
            let content = try failingCommand { try DataDirectory(dataDir, logDirectory: "").content() }
            guard content != .nothing else {
                throw CommandError.failure(
                    "\(dataDir) is not a data directory: as with etcdutl, name the directory that contains the "
                        + "subdirectory `member`")
            }
            guard content != .etcd else {
                return Output.error(
                    "\(dataDir) contains etcd's files: Martlet leaves their free pages out when it converts them")
            }
            return rewriteStore()
        }

        if ToolName.current == .etcdutl { throw CommandError.failure("required flag(s) \"data-dir\" not set") }

        var hasFailed = false
        for endpoint in try await selectedEndpoints(global, isCluster: cluster) {
            do {
                try await global.withClient(endpoints: [endpoint], defragment)
                Output.write(Array("Finished defragmenting etcd member[\(endpoint)]\n".utf8))
            } catch let error as ClientError {
                hasFailed = true
                ConnectionFailures.printNew()
                Output.error("Failed to defragment etcd member[\(endpoint)] (\(error))")
            }
        }
        if hasFailed { throw CommandError.failure("") }
    }

    /// A failure is only a warning. Scripts rely on the exit code 0 beside a running member and on a full disk.
    private func rewriteStore() {
        do {
            try DataDirectory(dataDir, logDirectory: "").rewriteStore()
            Output.error("Rewrote the store in \(dataDir) without compacted values")
        } catch {
            Output.error("Warning: the store was not rewritten, and may still contain compacted values: \(error)")
        }
    }

    /// Shows progress by the size of the store file. Martlet's file shrinks during the call; etcd's only at the end.
    private func defragment(_ client: EtcdClient) async throws {
        let progress = ProgressDisplay(global)
        defer { progress.end() }
        progress.update("defragmenting")

        let observer = progress.observe {
            let before = try await client.status().dbSize
            while !Task.isCancelled {
                try await Task.pause(for: .milliseconds(250))
                let now = try await client.status()
                progress.update(
                    "defragmenting", done: Int(max(0, before - now.dbSize)), total: Int(before - now.dbSizeInUse))
            }
        }
        defer { observer?.cancel() }

        _ = try await client.defragment()
    }
}

struct MoveLeaderCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "move-leader", abstract: "Transfer leadership to another member",
        usage: "martletctl move-leader MEMBER_ID [<options>]")

    @Argument(help: ArgumentHelp("The member to become leader, in hexadecimal.", valueName: "member-id"))
    var words: [String] = []

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1 else { throw CommandError.badArguments("move-leader command needs 1 argument") }
        guard let target = UInt64(words[0], radix: 16) else {
            throw CommandError.badArguments(GoText.numberError(words[0], radix: 16, isSigned: false))
        }
        let printer = try global.printer()

        // Only the leader accepts the request, so its endpoint is needed.
        let endpoints = try global.endpointList()
        for endpoint in endpoints {
            let moved = try await global.session(endpoints: [endpoint]) { client in
                let status = try await client.status()
                let isLeader = status.leader == status.header.memberID
                return isLeader ? (status.leader, try await client.moveLeader(to: target)) : nil
            }
            if let (leader, response) = moved {
                Output.write(try printer.moveLeader(response, from: leader, to: target))
                return
            }
        }

        let list = "[" + endpoints.joined(separator: " ") + "]"
        throw CommandError.badArguments("no leader endpoint given at \(list)")
    }
}

struct VersionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "version", abstract: "Print the version of martletctl and of the API")

    @Argument(help: .hidden)
    var words: [String] = []

    @OptionGroup var global: GlobalOptions

    func run() {
        // Scripts choose their flags by etcdctl's version.
        let version = standsInForEtcd ? Versions.api + ".1" : Versions.product
        Output.write(Array("\(ToolName.current) version: \(version)\nAPI version: \(Versions.api)\n".utf8))
    }
}

/// The versions that the tool prints.
enum Versions {
    /// Martlet's own version.
    static let product = Release.version
    /// The version of etcd's API.
    static let api = "3.7"
}
