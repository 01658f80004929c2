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
                guard let lock = try await lease.acquire(name) else {
                    throw CommandError.failure("mutex: session is expired")
                }
                var status: Int32 = 0
                if command.isEmpty {
                    Output.write(try printer.range(lock))
                    guard await lease.holdUntilInterrupted() else { throw CommandError.failure("session expired") }
                } else {
                    let key = String(decoding: lock.kvs[0].key, as: UTF8.self)
                    status = try ChildCommand.run(
                        command, variables: ["ETCD_LOCK_KEY": key, "ETCD_LOCK_REV": "\(lock.header.revision)"])
                }
                try await lease.release(lock)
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
        let observer = Task { [request] in
            var stream: EtcdClient.ObserveStream? = try await client.observe(request)
            var shown: Mvccpb_KeyValue?
            while true {
                do {
                    let leaders = if let stream { stream } else { try await client.observe(request) }
                    // A new stream first reports the current leader, which may have been printed already.
                    for try await leader in leaders where leader.kv != shown {
                        shown = leader.kv
                        var response = Etcdserverpb_RangeResponse()
                        response.header = leader.header
                        response.kvs = [leader.kv]
                        Output.write(try printer.range(response))
                    }
                    throw CommandError.failure("elect: observer lost")
                } catch let error as ClientError where error.isTemporary {
                    stream = nil
                    try await Task.pause(for: .milliseconds(200))
                }
            }
        }
        let interruption = Task {
            await Interruption.wait()
            observer.cancel()
        }
        defer { interruption.cancel() }
        if case .failure(let error) = await observer.result, !Interruption.isRaised { throw error }
    }

    private func campaign(_ client: EtcdClient, _ printer: Printer) async throws {
        try await HeldLease.with(client, seconds: Self.leaseSeconds) { lease in
            let expired = CommandError.failure("elect: session expired")
            guard let leader = try await lease.acquire(words[0], value: words[1]) else { throw expired }
            Output.write(try printer.range(leader))
            guard await lease.holdUntilInterrupted() else { throw expired }
            try await lease.release(leader)
        }
    }
}

/// A lease that is renewed while a command needs it.
private final class HeldLease: Sendable {
    private let id: Int64
    private let seconds: Int64
    private let client: EtcdClient
    private let isGone = Atomic(false)

    private init(_ lease: Etcdserverpb_LeaseGrantResponse, _ client: EtcdClient) {
        id = lease.id
        seconds = lease.ttl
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

    /// Waits for a lock or for leadership, and returns the record of the lease's key. Returns nil if the key or the
    /// lease ends first. Throws after a signal.
    func acquire(_ name: String, value: String = "") async throws -> Etcdserverpb_RangeResponse? {
        let work = Task { try await client.acquire(name, value: value, lease: id) }
        let interruption = Task {
            _ = await holdUntilInterrupted()
            work.cancel()
        }
        let result = await work.result
        interruption.cancel()
        if Interruption.isRaised { throw CommandError.failure("context canceled") }
        return isGone.load(ordering: .relaxed) ? nil : try result.get()
    }

    /// Deletes the key that `acquire` has returned.
    func release(_ record: Etcdserverpb_RangeResponse) async throws {
        var request = Etcdserverpb_DeleteRangeRequest()
        request.key = record.kvs[0].key
        _ = try await client.deleteRange(request)
    }

    /// Waits for a signal. Returns false if the lease ends first, or is not renewed in time.
    func holdUntilInterrupted() async -> Bool {
        while !Interruption.isRaised, !Task.isCancelled {
            if isGone.load(ordering: .relaxed) { return false }
            try? await Task.pause(for: .milliseconds(20))
        }
        return true
    }

    private func renew() async {
        try? await client.keepAlive(lease: id, seconds: seconds)
        isGone.store(true, ordering: .relaxed)
    }

    private func revoke(_ renewal: Task<Void, Never>) async {
        // Does not revoke a lost lease: the cluster may be unreachable, and the user must learn of the loss at once.
        if isGone.load(ordering: .relaxed) { return }
        renewal.cancel()
        var request = Etcdserverpb_LeaseRevokeRequest()
        request.id = id
        _ = try? await client.leaseRevoke(request)
    }
}
