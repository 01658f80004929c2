package import MartletMVCC

extension StoreReport {
    /// Fills in the figures that the store provides. Those of the leases and the compaction time keep their defaults.
    package init(_ store: Store, quotaBytes: Int64) {
        self.init()
        let numbers = store.numbers()
        let sizes = store.backendSizes

        revision = Int(numbers.currentRevision)
        compactRevision = Int(max(0, numbers.compactRevision))
        isSweeping = !numbers.isSwept
        keys = numbers.keys
        oldVersions = max(0, numbers.versions - keys)
        usedBytes = numbers.liveBytes
        historyBytes = max(0, usedBytes - numbers.metaBytes - numbers.rowBytes - keys * Store.versionOverheadBytes)
        self.quotaBytes = Int(max(0, quotaBytes))
        fileBytes = sizes.fileBytes
        fileInUseBytes = sizes.inUseBytes
    }
}
