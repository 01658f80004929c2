import ArgumentParser
import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletToolSupport
import MartletTransport
import SwiftProtobuf

struct MakeMirrorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "make-mirror", abstract: "Copy keys to another cluster, and then every change",
        usage: "martletctl make-mirror DESTINATION [<options>]",
        discussion:
            "Prints the number of copied keys and changes every 30 seconds. Leases and revisions are not copied.")

    @Argument(help: ArgumentHelp("An endpoint of the other cluster.", valueName: "destination"))
    var words: [String] = []

    @Option(help: "Copy only keys with this prefix.")
    var prefix = ""

    @Option(help: "Copy only the changes from this revision on. With 0 or 1, copy the existing keys first.")
    var rev: Int64 = 0

    @Option(help: "Limit of operations in one transaction at the destination.")
    var maxTxnOps = 128

    @Option(help: "Replace --prefix with this prefix in the destination's keys.")
    var destPrefix = ""

    @Flag(help: "Remove --prefix from the destination's keys.")
    var noDestPrefix = false

    @Option(help: "Like --cert, for the destination.", completion: .file())
    var destCert = ""

    @Option(help: "Like --key, for the destination.", completion: .file())
    var destKey = ""

    @Option(help: "Like --cacert, for the destination.", completion: .file())
    var destCacert = ""

    @Flag(inversion: .prefixedNo, help: "Like --insecure-transport, for the destination.")
    var destInsecureTransport = true

    @Option(help: "Like --user, for the destination.")
    var destUser = ""

    @Option(help: "Like --password, for the destination.")
    var destPassword = ""

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.count == 1 else { throw CommandError.badArguments("make-mirror takes one destination argument") }
        guard destPrefix.isEmpty || !noDestPrefix else {
            throw CommandError.badArguments(
                "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one")
        }
        guard maxTxnOps > 0 else { throw CommandError.badArguments("--max-txn-ops must be at least 1") }

        try await global.session { source in
            try await destinationOptions().session { destination in
                let mirror = try KeyMirror(
                    from: source, prefix: prefix, to: destination,
                    newPrefix: destPrefix.isEmpty && !noDestPrefix ? prefix : destPrefix, operationsMax: maxTxnOps)

                let reports = Task {
                    while true {
                        try await Task.pause(for: .seconds(30))
                        Output.write(Array("\(await mirror.count)\n".utf8))
                    }
                }
                defer { reports.cancel() }

                // Without a start revision, the existing keys are copied first.
                try await mirror.follow(from: rev > 1 ? rev : mirror.copyKeys() + 1)
            }
        }
    }

    /// The destination shares the limits of the source, but none of its credentials.
    private func destinationOptions() throws -> GlobalOptions {
        var options = global
        options.endpoints = words[0]
        options.discoverySRV = ""

        options.cert = destCert
        options.key = destKey
        options.cacert = destCacert
        options.insecureTransport = destInsecureTransport
        options.insecureSkipTLSVerify = false

        options.user = destUser
        options.password = destPassword
        options.authJwtToken = ""

        let needsPassword = !destUser.isEmpty && !destUser.contains(":") && destPassword.isEmpty
        if needsPassword {
            guard let line = readPassword(prompt: "Destination Password: ") else {
                throw CommandError.failure("failed to read the password")
            }
            options.user += ":" + String(decoding: line, as: UTF8.self)
        }
        return options
    }
}

/// Copies the keys of a prefix and their changes to another cluster.
private actor KeyMirror {
    private static let pageKeys: Int64 = 1000
    /// The initial copy batches small keys into transactions of up to this size.
    private static let batchBytesMax = 256 << 10

    /// The number of operations that the destination has acknowledged.
    private(set) var count = 0
    private let source: EtcdClient
    private let destination: EtcdClient
    private let keys: (key: Data, end: Data)
    private let prefixBytes: Int
    private let newPrefix: Data
    private let operationsMax: Int
    /// The first revision that is not copied completely.
    private var nextRevision: Int64 = 0

    init(from source: EtcdClient, prefix: String, to destination: EtcdClient, newPrefix: String, operationsMax: Int)
        throws
    {
        self.source = source
        self.destination = destination
        keys = try keyRange([prefix], command: "make-mirror", prefix: true, fromKey: false)
        prefixBytes = RawText.bytes(prefix).count
        self.newPrefix = Data(RawText.bytes(newPrefix))
        self.operationsMax = operationsMax
    }

    /// Copies the keys as they are at one revision, and returns that revision.
    func copyKeys() async throws -> Int64 {
        var request = Etcdserverpb_RangeRequest()
        request.key = keys.key
        request.rangeEnd = keys.end
        request.limit = Self.pageKeys

        while true {
            let page = try await source.range(request)
            if request.revision == 0 { request.revision = page.header.revision }

            var batch: [Etcdserverpb_RequestOp] = []
            var batchBytes = 0
            for record in page.kvs {
                let bytes = newPrefix.count + record.key.count + record.value.count
                if batchBytes + bytes > Self.batchBytesMax {
                    try await write(batch)
                    batch = []
                    batchBytes = 0
                }
                batch.append(operation(record, isDelete: false))
                batchBytes += bytes
            }
            try await write(batch)

            guard page.more, let last = page.kvs.last else { return request.revision }
            request.key = last.key + [0]
        }
    }

    /// Copies changes until an error. Waits for a source that is unreachable.
    func follow(from revision: Int64) async throws {
        nextRevision = revision
        var isFirst = true
        while true {
            do {
                // A source that is unreachable from the start is an error.
                if isFirst { _ = try await source.range(.with { $0.key = keys.key }) }
                isFirst = false
                try await watch()
            } catch let error as ClientError {
                let isFatal = isFirst || error.isRefusal || error.isLasting || error.code == .resourceExhausted
                if isFatal { throw error }
                Output.error("waiting for the source at revision \(nextRevision): \(error)")
            }
            try await Task.pause(for: .milliseconds(200))
        }
    }

    private func watch() async throws {
        var request = Etcdserverpb_WatchCreateRequest()
        (request.key, request.rangeEnd) = keys
        request.startRevision = nextRevision
        request.progressNotify = true

        for try await response in try await source.watch(request, requiresLeader: true) {
            if response.canceled { throw CommandError.failure(response.reasonOfCancellation) }
            if response.created { continue }

            var rest = response.events[...]
            while let revision = rest.first?.kv.modRevision {
                let events = rest.prefix { $0.kv.modRevision == revision }
                rest = rest.dropFirst(events.count)
                // A failed write is not repeated: the first attempt could still arrive, and undo a later change.
                do { try await write(events.map { operation($0.kv, isDelete: $0.type == .delete) }) } catch {
                    throw CommandError.failure("the destination failed; continue with --rev=\(revision): \(error)")
                }
            }
            nextRevision = max(nextRevision, response.deliveredRevision + 1)
        }
    }

    private func operation(_ record: Mvccpb_KeyValue, isDelete: Bool) -> Etcdserverpb_RequestOp {
        let key = newPrefix + record.key.dropFirst(prefixBytes)
        var operation = Etcdserverpb_RequestOp()
        if isDelete {
            operation.requestDeleteRange.key = key
        } else {
            operation.requestPut.key = key
            operation.requestPut.value = record.value
        }
        return operation
    }

    /// Writes the operations in as few transactions as the limit allows.
    private func write(_ operations: [Etcdserverpb_RequestOp]) async throws(ClientError) {
        for start in stride(from: 0, to: operations.count, by: operationsMax) {
            var request = Etcdserverpb_TxnRequest()
            request.success = Array(operations[start...].prefix(operationsMax))
            _ = try await destination.txn(request)
            count += request.success.count
        }
    }
}
