// DataTransfer: moves a member's data into and out of Martlet, for the server and for martletctl.
//
// - `SnapshotStream`, `SnapshotFile`: write a snapshot in either format, with its SHA-256.
// - `SavedSnapshot`: verifies and restores a snapshot of either format.
// - `DataDirectory`: locks a data directory, tells whose it is, and moves that of an earlier version (`LayoutMove`).
// - `EtcdImport`, `EtcdExport`: convert a data directory in place. `DirectorySwitch` makes that safe against crashes.
//
// Owner thread: none. Every call blocks on the disk, and each object is used by one thread at a time.
// Invariants: a conversion or a replacement keeps the old files, and no member starts on a half-finished one.

/// The reason why data cannot be moved: one line for the operator.
package struct TransferError: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
