import Logging
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletSnapshots
import MartletSystemIO
import MartletTransport

/// Accepts or refuses another member's store while it arrives. The recipient is either a running member that gets its
/// leader's snapshot, or a repair. All methods are called on the thread that receives snapshots.
protocol StoreRecipient {
    /// Called whenever more of the stream has been written. An error refuses the store.
    func check(_ header: SnapshotHeader, receivedBytes: Int) throws
    /// Checks the meta entries of the verified store, and marks them as installed. An error refuses the store.
    func accept(_ header: SnapshotHeader, meta: inout [MetaChange]) throws
    /// The store is durable, and `SnapshotInstall.publish` can install it.
    func received(_ status: SnapshotStatus)
    /// Called when the transfer has failed and its file was removed.
    func abandoned()
}

/// Writes another member's store into a file beside this member's, which is the first step of `SnapshotInstall`. It
/// enforces the limit on failed transfers (`TransferFailures`). Owner: the thread that receives snapshots.
final class IncomingStore: SnapshotSink {
    private let directory: String
    private let recipient: any StoreRecipient
    private let incoming: IncomingSnapshot
    private var receivedBytes = 0
    private var hasDiskFailed = false

    /// - Throws: if the disk cannot take the store. Nothing has been transferred then.
    init(_ layout: DataLayout, for recipient: any StoreRecipient) throws {
        if let obstacle = Self.obstacle(layout) { throw RPCStatus(.resourceExhausted, obstacle) }
        directory = layout.snap
        self.recipient = recipient
        incoming = try IncomingSnapshot(path: directory + "/" + SnapshotInstall.incomingFileName)
    }

    /// Says why no transfer may begin now; nil if one may.
    static func obstacle(_ layout: DataLayout) -> String? {
        let files = SystemFileSystem()
        let failures = TransferFailures(in: layout.snap, files)
        let free = Int64(clamping: (try? files.freeBytes(layout.snap)) ?? 0)
        if failures.allowsTransfer(freeBytes: free, now: SystemClock.uptimeSeconds) { return nil }

        return "the disk of \(layout.snap) has refused \(failures.count) stores, the last with \(failures.freeBytes) "
            + "bytes free; the next transfer begins when it has more space, or after an hour"
    }

    /// Counts a transfer that the disk has refused, after its file was removed.
    static func noteFailure(in directory: String) {
        // An error is harmless: a disk that cannot store this count cannot create the next image's file either, so no
        // transfer starts.
        try? TransferFailures.note(in: directory, SystemFileSystem(), now: SystemClock.uptimeSeconds)
    }

    func append(_ bytes: Bytes) throws {
        try writing { try incoming.append(bytes) }
        receivedBytes += bytes.count
        if let header = incoming.header { try recipient.check(header, receivedBytes: receivedBytes) }
    }

    func finish() throws {
        guard let header = incoming.header else { throw RPCStatus(.dataLoss, "the snapshot has no header") }
        var verdict = Result<Void, any Error>.success(())
        let status = try writing {
            try incoming.finish { meta in verdict = Result { try recipient.accept(header, meta: &meta) } }
        }
        try verdict.get()
        recipient.received(status)
    }

    func abort() {
        incoming.abort()
        incoming.discard()
        if hasDiskFailed { Self.noteFailure(in: directory) }
        recipient.abandoned()
    }

    private func writing<R>(_ body: () throws -> R) throws -> R {
        do { return try body() } catch {
            if case SnapshotError.store = error { hasDiskFailed = true }
            throw error
        }
    }
}
