import ArgumentParser
import FoundationEssentials
import Glibc
import MartletClient
import MartletEtcdAPI
import MartletToolSupport
import MartletTransport
import Synchronization

struct LockCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lock", abstract: "Hold a lock until interrupted, or while a command runs",
        usage: "martletctl lock NAME [<options>] [COMMAND ...]",
        discussion: """
            If the lock is lost, the command and its processes get SIGTERM, and SIGKILL two seconds later, and the \
            exit code is 1. Otherwise it is the command's. Signals go to the command, and the lock is held until the \
            command exits.
            """)

    @Argument(
        help: ArgumentHelp(
            "The lock's name. Further arguments are a command to run while the lock is held.", valueName: "name"))
    var words: [String] = []

    @Option(help: "The time to live of the lock's lease, in seconds. A crashed holder keeps the lock that long.")
    var ttl: Int64 = 10

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard let name = words.first else {
            throw CommandError.badArguments("lock takes a lock name argument and an optional command to execute")
        }

        let printer = try global.printer()
        let command = Array(words.dropFirst())

        Interruption.catchSignals()
        let status: Int32 = try await global.session { client in
            try await HeldLease.with(client, seconds: ttl > 0 ? ttl : HeldLease.defaultSeconds) { lease in
                guard let lock = try await lease.acquire(name) else {
                    throw CommandError.failure("mutex: session is expired")
                }
                if command.isEmpty {
                    Output.write(try printer.range(lock))
                    guard await lease.holdUntilInterrupted() else { throw CommandError.failure("session expired") }
                    try await lease.release(lock)
                    return 0
                }
                return try await Self.run(command, holding: lock, lease)
            }
        }

        guard status != 0 else { return }
        Output.error("Error: exit status \(status)")
        Glibc.exit(status)
    }

    /// Runs the command, releases the lock, and returns the command's exit status.
    private static func run(
        _ command: [String], holding lock: Etcdserverpb_RangeResponse, _ lease: HeldLease
    ) async throws -> Int32 {
        let key = String(decoding: lock.kvs[0].key, as: UTF8.self)
        let variables = ["ETCD_LOCK_KEY": key, "ETCD_LOCK_REV": "\(lock.header.revision)"]
        guard let status = try await GuardedCommand.run(command, variables: variables, isLost: { lease.isLost }) else {
            throw CommandError.failure("session expired: the lock was lost, and the command was stopped")
        }

        guard status == 0 else {
            _ = try? await lease.release(lock)
            return status
        }
        guard try await lease.release(lock) else {
            throw CommandError.failure("session expired: the lock was lost before the command exited")
        }
        return 0
    }
}

struct ElectCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "elect", abstract: "Take part in an election until interrupted, or observe it",
        usage: "martletctl elect NAME PROPOSAL [<options>]\n       martletctl elect NAME --listen [<options>]")

    @Argument(
        help: ArgumentHelp(
            "The election's name. A second argument is the value to proclaim as its leader.", valueName: "name"))
    var words: [String] = []

    @Flag(name: .shortAndLong, help: "Print the leader, and each new one.")
    var listen = false

    @OptionGroup var global: GlobalOptions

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
        try await HeldLease.with(client, seconds: HeldLease.defaultSeconds) { lease in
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
    /// The default TTL of a session in etcd's client, in seconds.
    static let defaultSeconds: Int64 = 60

    private let id: Int64
    private let seconds: Int64
    private let client: EtcdClient
    private let isLeaseGone = Atomic(false)
    private let isKeyGone = Atomic(false)
    private let keyWatch = Mutex<Task<Void, any Error>?>(nil)

    /// True if the lease has expired, was revoked or was not renewed in time, or if the key of `acquire` was deleted.
    var isLost: Bool { isLeaseGone.load(ordering: .relaxed) || isKeyGone.load(ordering: .relaxed) }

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

    /// Waits for a lock or for leadership, and returns the response that contains the acquired key. Returns nil if the
    /// key or the lease is lost first. Throws after a signal.
    func acquire(_ name: String, value: String = "") async throws -> Etcdserverpb_RangeResponse? {
        let work = Task { try await client.acquire(name, value: value, lease: id) }
        let interruption = Task {
            _ = await holdUntilInterrupted()
            work.cancel()
        }
        let result = await work.result
        interruption.cancel()

        if Interruption.isRaised { throw CommandError.failure("context canceled") }
        guard !isLost, let record = try result.get() else { return nil }

        let watch = Task {
            try await client.waitForLoss(of: record.kvs[0])
            isKeyGone.store(true, ordering: .relaxed)
        }
        keyWatch.withLock { $0 = watch }
        return record
    }

    /// Deletes the key that `acquire` has returned. Returns false if it was gone already.
    @discardableResult
    func release(_ record: Etcdserverpb_RangeResponse) async throws -> Bool {
        keyWatch.withLock { $0?.cancel() }
        var request = Etcdserverpb_DeleteRangeRequest()
        request.key = record.kvs[0].key
        return try await client.deleteRange(request).deleted > 0
    }

    /// Waits for a signal. Returns false if `isLost` becomes true first.
    func holdUntilInterrupted() async -> Bool {
        while !Interruption.isRaised, !Task.isCancelled {
            if isLost { return false }
            try? await Task.pause(for: .milliseconds(20))
        }
        return true
    }

    private func renew() async {
        try? await client.keepAlive(lease: id, seconds: seconds)
        isLeaseGone.store(true, ordering: .relaxed)
    }

    private func revoke(_ renewal: Task<Void, Never>) async {
        keyWatch.withLock { $0?.cancel() }
        // A lost lease is not revoked, because the cluster may be unreachable, and the user must learn of the loss at
        // once.
        if isLeaseGone.load(ordering: .relaxed) { return }

        renewal.cancel()
        var request = Etcdserverpb_LeaseRevokeRequest()
        request.id = id
        _ = try? await client.leaseRevoke(request)
    }
}
