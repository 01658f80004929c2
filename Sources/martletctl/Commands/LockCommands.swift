import ArgumentParser
import Client
import EtcdAPI
import FoundationEssentials
import Glibc
import Synchronization
import ToolSupport
import Transport

struct LockCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lock", abstract: "Hold a lock until interrupted, or while a command runs",
        usage: "martletctl lock NAME [<options>] [COMMAND ...]")

    @Argument(help: ArgumentHelp("The lock, and a command to run while it is held.", valueName: "name"))
    var words: [String] = []

    @Option(help: "The time to live of the lock's lease, seconds: a holder that dies keeps the lock that long.")
    var ttl: Int64 = 10

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard let name = words.first else {
            throw CommandError.badArguments("lock takes a lock name argument and an optional command to execute")
        }
        let printer = try global.printer()
        let command = Array(words.dropFirst())
        Interruption.catchSignals()
        let status = try await global.session { client in
            try await HeldLease.with(client, seconds: ttl) { lease in
                var request = V3lockpb_LockRequest()
                request.name = Data(name.utf8)
                request.lease = lease.id
                let lock = try await interruptible { [request] in try await client.lock(request) }
                var status: Int32 = 0
                if command.isEmpty {
                    Output.write(try printer.range(try await client.record(lock.key)))
                    guard await lease.holdUntilInterrupted() else { throw CommandError.failure("session expired") }
                } else {
                    let key = String(decoding: lock.key, as: UTF8.self)
                    status = try ChildCommand.run(
                        command, variables: ["ETCD_LOCK_KEY": key, "ETCD_LOCK_REV": "\(lock.header.revision)"])
                }
                var unlock = V3lockpb_UnlockRequest()
                unlock.key = lock.key
                _ = try await client.unlock(unlock)
                return status
            }
        }
        guard status != 0 else { return }
        Output.error("Error: exit status \(status)")
        Glibc.exit(status)
    }
}

struct ElectCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "elect", abstract: "Take part in an election until interrupted, or observe it",
        usage: "martletctl elect NAME PROPOSAL [<options>]\n       martletctl elect NAME --listen [<options>]")

    @Argument(help: ArgumentHelp("The election, and the value to proclaim as its leader.", valueName: "name"))
    var words: [String] = []

    @Flag(name: .shortAndLong, help: "Print the leader, and each new one.")
    var listen = false

    @OptionGroup var global: GlobalOptions

    /// The time to live of a candidate's lease, seconds.
    private static let leaseSeconds: Int64 = 60

    func run() async throws {
        guard (1...2).contains(words.count) else {
            throw CommandError.badArguments(
                "elect takes one election name argument and an optional proposal argument")
        }
        if words.count == 1, !listen { throw CommandError.badArguments("no proposal argument but -l not set") }
        if words.count == 2, listen { throw CommandError.badArguments("proposal given but -l is set") }
        let printer = try global.printer()
        Interruption.catchSignals()
        try await global.session { client in
            if listen { try await observe(client, printer) } else { try await campaign(client, printer) }
        }
    }

    private func observe(_ client: EtcdClient, _ printer: Printer) async throws {
        var request = V3electionpb_LeaderRequest()
        request.name = Data(words[0].utf8)
        let stream = try await client.observe(request)
        let interruption = Task {
            await Interruption.wait()
            stream.cancel()
        }
        defer { interruption.cancel() }
        do {
            for try await leader in stream {
                var response = Etcdserverpb_RangeResponse()
                response.header = leader.header
                response.kvs = [leader.kv]
                Output.write(try printer.range(response))
            }
        } catch let error as ClientError {
            if !Interruption.isRaised { throw error }
        }
        if !Interruption.isRaised { throw CommandError.failure("elect: observer lost") }
    }

    private func campaign(_ client: EtcdClient, _ printer: Printer) async throws {
        try await HeldLease.with(client, seconds: Self.leaseSeconds) { lease in
            var request = V3electionpb_CampaignRequest()
            request.name = Data(words[0].utf8)
            request.value = Data(words[1].utf8)
            request.lease = lease.id
            let response = try await interruptible { [request] in try await client.campaign(request) }
            Output.write(try printer.range(try await client.record(response.leader.key)))
            guard await lease.holdUntilInterrupted() else { throw CommandError.failure("elect: session expired") }
            _ = try await client.resign(response.leader)
        }
    }
}

/// Runs `body` until a signal comes, which cancels it.
private func interruptible<Result: Sendable>(
    _ body: @escaping @Sendable () async throws -> Result
) async throws -> Result {
    let work = Task { try await body() }
    let interruption = Task {
        await Interruption.wait()
        if Interruption.isRaised { work.cancel() }
    }
    defer { interruption.cancel() }
    return try await withTaskCancellationHandler {
        do { return try await work.value } catch let error as ClientError {
            throw Interruption.isRaised ? CommandError.failure("context canceled") : error
        }
    } onCancel: {
        work.cancel()
    }
}

extension EtcdClient {
    fileprivate func record(_ key: Data) async throws(ClientError) -> Etcdserverpb_RangeResponse {
        var request = Etcdserverpb_RangeRequest()
        request.key = key
        return try await range(request)
    }
}

/// A lease that is renewed while a command needs it.
private final class HeldLease: Sendable {
    let id: Int64
    private let interval: Duration
    private let client: EtcdClient
    private let isGone = Atomic(false)

    private init(_ lease: Etcdserverpb_LeaseGrantResponse, _ client: EtcdClient) {
        id = lease.id
        // With a third of the time to live, two renewals may fail.
        interval = .milliseconds(max(500, lease.ttl * 1000 / 3))
        self.client = client
    }

    /// Runs `body` with a new lease, and revokes the lease at the end.
    static func with<Result>(
        _ client: EtcdClient, seconds: Int64, _ body: (HeldLease) async throws -> Result
    ) async throws -> Result {
        var request = Etcdserverpb_LeaseGrantRequest()
        request.ttl = seconds
        let lease = HeldLease(try await client.leaseGrant(request), client)
        let renewal = Task { await lease.renew() }
        do {
            let result = try await body(lease)
            await lease.revoke(renewal)
            return result
        } catch {
            await lease.revoke(renewal)
            throw error
        }
    }

    /// Waits for a signal. False: the lease has ended before.
    func holdUntilInterrupted() async -> Bool {
        while !Interruption.isRaised {
            if isGone.load(ordering: .relaxed) { return false }
            try? await Task.pause(for: .milliseconds(20))
        }
        return true
    }

    private func renew() async {
        var request = Etcdserverpb_LeaseKeepAliveRequest()
        request.id = id
        while !Task.isCancelled {
            // A connection that breaks is no reason to give the lease up.
            if let stream = try? await client.leaseKeepAliveStream() {
                try? await stream.send(request)
                var responses = stream.makeAsyncIterator()
                while let response = try? await responses.nextMessage() {
                    if response.ttl == 0 {
                        isGone.store(true, ordering: .relaxed)
                        return stream.cancel()
                    }
                    try? await Task.pause(for: interval)
                    try? await stream.send(request)
                }
            }
            try? await Task.pause(for: .milliseconds(200))
        }
    }

    private func revoke(_ renewal: Task<Void, Never>) async {
        renewal.cancel()
        var request = Etcdserverpb_LeaseRevokeRequest()
        request.id = id
        _ = try? await client.leaseRevoke(request)
    }
}
