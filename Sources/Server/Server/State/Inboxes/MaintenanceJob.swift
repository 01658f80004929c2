import MartletMVCC

/// Work that takes too long for an event loop, such as hashing and snapshots.
package struct MaintenanceJob: Sendable {
    let run: @Sendable (StoreReader) throws(StoreError) -> Void

    init(_ run: @escaping @Sendable (StoreReader) throws(StoreError) -> Void) { self.run = run }
}
