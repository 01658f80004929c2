package import MartletMVCC
package import MartletStateMachine
package import MartletWire

/// Decides which writes a full volatile store still accepts, so that leaked Leases stop no node and no controller.
///
/// A renewal adds only history, which is compacted within seconds. So a little room beyond the quota is enough.
package struct RenewalRoom {
    /// What a request needs, from the least to the most.
    package enum Need: Comparable, Sendable {
        /// It replaces values by ones of about the same size.
        case history
        /// It enlarges a value, or creates the address without which the API server cannot start.
        case reserve
        /// It creates a Lease that may be a node's or the control plane's. Those namespaces can have leaks too.
        case halfOfReserve
        case quota
    }

    private static let fullHistoryBytesMax = 1 << 20
    private static let smallHistoryBytesMax = 3 << 20
    private static let headroomBytesMin = 4 << 20
    /// The cost of writing an ordinary Lease is below this.
    private static let leaseBytesMax = 2048
    private static let addressPrefixes = ["/registry/masterleases/", "/registry/peerserverleases/"]
    private static let systemPrefixes = ["/registry/leases/kube-node-lease/", "/registry/leases/kube-system/"]

    private let store: Store
    private let quota: SpaceQuota

    package init(store: Store, quota: SpaceQuota) {
        self.store = store
        self.quota = quota
    }

    /// The size above which the older half of the history is compacted. It follows the size of the Leases and not the
    /// quota, so that a small cluster takes little memory, however often it writes.
    static func historyBytesMax(_ space: HistorySpace) -> Int {
        if space.isOutOfSpace { return fullHistoryBytesMax }
        return max(smallHistoryBytesMax, (space.usedBytes - space.historyBytes) / 4)
    }

    package func need(_ request: PutRequestView) -> Need {
        let present = store.usage(key: request.key, end: UnsafeRawBufferPointer(start: nil, count: 0))
        if request.key.count + request.value.count <= present.rowBytes { return .history }
        if present.keys > 0 { return .reserve }
        if Self.addressPrefixes.contains(where: { request.key.starts(with: $0.utf8) }) { return .reserve }
        if Self.systemPrefixes.contains(where: { request.key.starts(with: $0.utf8) }) { return .halfOfReserve }
        return .quota
    }

    package func need(_ request: TxnRequestView) -> Need {
        (request.success + request.failure).reduce(Need.history) { most, operation in
            switch operation {
            case .put(let put): max(most, need(put))
            case .txn(let nested): max(most, need(nested))
            case .range, .deleteRange, .empty: most
            }
        }
    }

    /// Returns whether a request is accepted although the quota or the file system is full.
    package func admits(_ need: Need, growth: Int, isDiskFull: Bool) -> Bool {
        let numbers = store.numbers()
        // The file system has a few MiB left, and the store's file reuses the pages of the compacted history.
        if isDiskFull {
            let isSmall = need == .history || (need == .reserve && growth <= Self.leaseBytesMax)
            return isSmall && numbers.historyBytes + growth <= Self.smallHistoryBytesMax
        }

        let quotaBytes = Int(quota.bytes)
        let excessBytes = numbers.liveBytes + growth - quotaBytes
        guard excessBytes <= max(Self.headroomBytesMin, quotaBytes / 4) else { return false }

        switch need {
        case .history: return true
        case .reserve: return excessBytes - numbers.historyBytes <= quotaBytes / 16
        case .halfOfReserve: return excessBytes - numbers.historyBytes <= quotaBytes / 32
        case .quota: return false
        }
    }
}
