import DataTransfer
import IOInterfaces
import MVCC
package import Primitives
import SystemIO
import Wire

/// A change of one key.
package struct KeyChange {
    package enum Kind: String {
        case created, changed, deleted
    }

    package let moment: BackupMoment
    /// The earliest time of the change. It is before that of `moment` if the change was saved only after a restart.
    package let earliestSeconds: Int
    package let kind: Kind
    package let key: Bytes
}

/// Walks through whole chains. They report each problem, and go on with the next snapshot.
extension BackupArchive {
    /// Restores each snapshot of a chain, and applies the pieces up to the next one, whose hash must be the same.
    ///
    /// - Parameters:
    ///   - since: Leaves out what is not needed for the moments from this time on.
    ///   - onVerified: Hears of the start and the end of each part that is sound, and of the hash of its keys.
    package func verify(
        _ chain: BackupChain, since: Int, onVerified: (BackupMoment, BackupMoment, UInt32) -> Void,
        onProblem: (String) -> Void
    ) {
        var reached: (moment: BackupMoment, hash: UInt32)?
        let snapshots = snapshots(of: chain, since: since, onProblem)
        for (place, snapshot) in snapshots.enumerated() {
            do {
                let scratch = try TemporaryDirectory("verify", in: scratchParent)
                defer { scratch.remove() }
                let before = reached.take()
                let replay = try open(snapshot, in: scratch)
                let start = replay.moment
                if let before, before.moment.index == start.index, before.hash != replay.store.stateHash {
                    onProblem("\(snapshot.text): its hash is not the one that the pieces before it lead to")
                }
                let next = snapshots.dropFirst(place + 1).first?.end.index
                // The pieces up to the newest snapshot may not have been sent yet.
                try advance(replay, in: chain, to: .newest, through: next.map { min($0, chain.head.index) })
                reached = (replay.moment, replay.store.stateHash)
                onVerified(start, replay.moment, try replay.store.makeReader().hashKV(revision: 0).hash)
            } catch { onProblem("\(error)") }
        }
    }

    /// Passes on the changes of the keys with a prefix, from a time on.
    package func forEachChange(
        in chain: BackupChain, prefix: [UInt8], since: Int, _ body: (KeyChange) -> Void, onProblem: (String) -> Void
    ) {
        if chain.pieces.isEmpty { return }
        var reached = LogIndex.zero
        let head = chain.head.index
        for snapshot in snapshots(of: chain, since: since, onProblem)
        where (reached..<head).contains(snapshot.end.index) {
            do {
                let scratch = try TemporaryDirectory("log", in: scratchParent)
                defer { scratch.remove() }
                let replay = try open(snapshot, in: scratch)
                defer { reached = min(head, replay.moment.index.advanced(by: 1)) }
                var revision = replay.moment.revision
                try advance(replay, in: chain, to: .newest, through: head) {
                    let moment = replay.moment
                    let news = replay.store.tailEvents(after: revision, through: moment.revision, maxBytes: .max) ?? []
                    revision = moment.revision
                    guard moment.seconds >= since else { return }
                    for event in news.flatMap(\.events) where event.withKey({ $0.starts(with: prefix) }) {
                        let version = try event.withRecord { try KeyValueView(decoding: $0).version }
                        let kind: KeyChange.Kind = event.isDelete ? .deleted : version == 1 ? .created : .changed
                        let key = event.withKey { Bytes(copying: $0) }
                        body(KeyChange(moment: moment, earliestSeconds: replay.earliestSeconds, kind: kind, key: key))
                    }
                }
            } catch { onProblem("\(error)") }
        }
    }

    private func snapshots(of chain: BackupChain, since: Int, _ onProblem: (String) -> Void) -> [BackupName] {
        guard chain.end.seconds >= since else { return [] }
        if chain.snapshots.isEmpty { onProblem("\(chain.title) has no snapshot") }
        return Array(chain.snapshots[(chain.snapshots.lastIndex { $0.end.seconds < since } ?? 0)...])
    }
}
