package import MartletPrimitives

/// The meta entries that a restore replaces in an image, so that a new member can start from it.
package struct ImageRestart: Equatable, Sendable {
    /// The new member's log begins after this entry.
    package var appliedIndex: LogIndex
    package var appliedTerm: Term
    package var currentRevision: Int64
    /// The compact revision; -1 if the store was never compacted. Must not be above `currentRevision`. The store's
    /// sweep removes the records that this makes unreachable.
    package var compactRevision: Int64

    package init(appliedIndex: LogIndex, appliedTerm: Term, currentRevision: Int64, compactRevision: Int64) {
        invariant(compactRevision <= currentRevision, "an image is compacted past its current revision")
        self.appliedIndex = appliedIndex
        self.appliedTerm = appliedTerm
        self.currentRevision = currentRevision
        self.compactRevision = compactRevision
    }

    /// The other meta entries that a store needs, for an image that was not taken from a Martlet store.
    package static let firstEntries = [
        MetaChange(key: MetaKey.format, value: Bytes([MetaKey.formatVersion])),
        MetaChange(key: MetaKey.stateHash, value: MetaKey.encode(0)),
    ]

    /// Replaces these entries in the meta table of an image, before it is committed.
    package func apply(to meta: inout [MetaChange]) {
        let changes = [
            MetaChange(
                key: MetaKey.applied, value: MetaKey.encode(appliedIndex.rawValue, appliedTerm.rawValue)),
            MetaChange(key: MetaKey.revision, value: MetaKey.encode(UInt64(bitPattern: currentRevision))),
            MetaChange(key: MetaKey.compact, value: MetaKey.encode(UInt64(bitPattern: compactRevision))),
        ]

        meta.removeAll { entry in changes.contains { $0.key == entry.key } }
        meta += changes
    }
}
