package import MartletBackupCore
import MartletMVCC
import MartletPrimitives
package import MartletSnapshots
import MartletStateMachine

/// The history of a snapshot, from its content. The names of earlier releases lack it.
package struct SnapshotIdentity: Sendable {
    package let header: SnapshotHeader
    /// The bootstrap ID of the snapshot's cluster; see `MetaKeys.bootstrap`.
    package let bootstrap: UInt64?
    package let lineage: BackupLineage
    /// True if the alarm CORRUPT applied to the member that made the snapshot.
    package let isCorrupt: Bool

    package var history: UInt64 { ChainID.history(clusterID: header.clusterID, bootstrap: bootstrap ?? 0) }
    /// False if `history` is only the cluster's ID, which every cluster with the same flags has.
    package var isBootstrapped: Bool { (bootstrap ?? 0) != 0 }

    /// Reads and checks a whole snapshot, because the bootstrap ID is at its end.
    final class Scan {
        private let reader = SnapshotReader()
        private var meta: [MetaChange] = []

        func append(_ chunk: Bytes) throws {
            reader.append(chunk)
            while let part = try reader.next() { if case .meta(let entries) = part { meta += entries } }
        }

        func finish() throws -> SnapshotIdentity {
            let header = try reader.finish().header
            return SnapshotIdentity(
                header: header, bootstrap: value(MetaKeys.bootstrap).flatMap(MetaKeys.parseBigEndian),
                lineage: BackupLineage(at: header.moment(at: 0).entry, meta: value),
                isCorrupt: isCorrupt(header.memberID))
        }

        private func value(_ key: Bytes) -> Bytes? { meta.first { $0.key == key }?.value }

        /// Like `PublishedState.isCorrupt`: an alarm applies unless it is for another known member.
        private func isCorrupt(_ id: MemberID) -> Bool {
            meta.contains { entry in
                guard entry.key.array.starts(with: MetaKeys.alarmPrefix.array),
                    let (kind, member) = MetaKeys.parseAlarm(entry.key), kind == AlarmKind.corrupt.rawValue
                else { return false }

                let keys = [MetaKeys.member(member), MetaKeys.removed(member)]
                return member == id || !meta.contains { keys.contains($0.key) }
            }
        }
    }

    /// Returns `name` with the history ID and the end that the snapshot's content shows. A snapshot without a bootstrap
    /// ID does not identify its history, so its name is returned unchanged.
    package func completedName(_ name: BackupName) -> BackupName {
        guard isBootstrapped else { return name }
        var name = name
        name.history = history
        name.end = header.moment(at: name.end.seconds)
        return name
    }
}

extension SnapshotIdentity {
    /// Reads a file of a backup location.
    package init(
        of name: String, at location: any BackupLocation, identities: [AgeIdentity] = [],
        eachChunk: () throws -> Void = {}
    ) throws {
        let source = try AgeReader(identities: identities, source: location.chunks(of: name))
        let scan = Scan()
        while let chunk = try source.next() {
            try eachChunk()
            try scan.append(chunk)
        }
        self = try scan.finish()
    }
}
