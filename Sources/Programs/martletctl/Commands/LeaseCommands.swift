import ArgumentParser
import MartletClient
import MartletEtcdAPI
import MartletToolSupport
import MartletTransport

struct LeaseCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lease", abstract: "Grant, inspect and revoke leases",
        subcommands: [
            LeaseGrantCommand.self, LeaseRevokeCommand.self, LeaseTimeToLiveCommand.self, LeaseListCommand.self,
            LeaseKeepAliveCommand.self,
        ])
}

struct LeaseGrantCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "grant", abstract: "Grant a lease",
        usage: "martletctl lease grant TTL_SECONDS [<options>]")

    @Argument(help: ArgumentHelp("The time to live, in seconds.", valueName: "ttl"))
    var words: [String] = []

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1 else { throw CommandError.badArguments("lease grant command needs TTL argument") }
        guard let seconds = Int64(words[0]) else {
            throw CommandError.badArguments("bad TTL (\(GoText.numberError(words[0], radix: 10)))")
        }

        let printer = try global.printer()
        var request = Etcdserverpb_LeaseGrantRequest()
        request.ttl = seconds

        let response = try await global.withClient { client in
            do throws(ClientError) { return try await client.leaseGrant(request) } catch {
                throw CommandError.failure("failed to grant lease (\(error))")
            }
        }
        Output.write(try printer.leaseGrant(response))
    }
}

struct LeaseRevokeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke", abstract: "Revoke a lease and delete its keys",
        usage: "martletctl lease revoke LEASE_ID [<options>]")

    @Argument(help: ArgumentHelp("The lease, in hexadecimal.", valueName: "lease-id"))
    var words: [String] = []

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1 else { throw CommandError.badArguments("lease revoke command needs 1 argument") }
        let lease = try parseLease(words[0], what: "lease ID arg")
        let printer = try global.printer()
        var request = Etcdserverpb_LeaseRevokeRequest()
        request.id = lease

        let response = try await global.withClient { client in
            do throws(ClientError) { return try await client.leaseRevoke(request) } catch {
                throw CommandError.failure("failed to revoke lease (\(error))")
            }
        }
        Output.write(try printer.leaseRevoke(response, lease: lease))
    }
}

struct LeaseTimeToLiveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "timetolive", abstract: "Print the remaining time of a lease",
        usage: "martletctl lease timetolive LEASE_ID [<options>]")

    @Argument(help: ArgumentHelp("The lease, in hexadecimal.", valueName: "lease-id"))
    var words: [String] = []

    @Flag(help: "Print the keys of the lease, too.")
    var keys = false

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1 else {
            throw CommandError.badArguments("lease timetolive command needs lease ID as argument")
        }

        var request = Etcdserverpb_LeaseTimeToLiveRequest()
        request.id = try parseLease(words[0], what: "lease ID arg")
        request.keys = keys
        let printer = try global.printer()
        let response = try await global.session { client in try await client.leaseTimeToLive(request) }
        Output.write(try printer.leaseTimeToLive(response, withKeys: keys))
    }
}

struct LeaseListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "list", abstract: "List leases")

    @Argument(help: .hidden)
    var words: [String] = []

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let printer = try global.printer()
        let response = try await global.session { client in try await client.leaseLeases() }
        Output.write(try printer.leaseList(response))
    }
}

struct LeaseKeepAliveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "keep-alive", abstract: "Renew a lease until interrupted",
        usage: "martletctl lease keep-alive LEASE_ID [<options>]")

    @Argument(help: ArgumentHelp("The lease, in hexadecimal.", valueName: "lease-id"))
    var words: [String] = []

    @Flag(help: "Renew once and exit.")
    var once = false

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1 else {
            throw CommandError.badArguments("lease keep-alive command needs lease ID as argument")
        }
        let lease = try parseLease(words[0], what: "lease ID arg")
        let printer = try global.printer()

        func show(_ renewal: EtcdClient.Renewal) throws {
            // etcdctl always reports an expired lease in the simple format, and exits with 0.
            Output.write(try (renewal.ttl > 0 ? printer : Printer(format: .simple)).leaseKeepAlive(renewal))
        }

        try await global.session { client in
            let first = try await client.renew(lease: lease)
            if once, first.ttl == 0 { throw CommandError(.badConnection, "etcdserver: requested lease not found") }
            try show(first)
            if !once, first.ttl > 0 { try await client.keepAlive(lease: lease, seconds: first.ttl, each: show) }
        }
    }
}
