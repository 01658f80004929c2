package import MartletMVCC
package import MartletPrimitives
import MartletStateMachine

/// A history from which a cluster was restored. Every restore records it in the store's meta table.
///
/// Format: for each ancestor, the nearest first, its history and its index as 8 bytes each, big-endian.
package struct Ancestor: Equatable, Sendable {
    package static let metaKey: Bytes = "restored-from"
    /// The `TermHistory` of the nearest ancestor. Release 0.4.0 reads it.
    package static let termsKey: Bytes = "restored-terms"
    private static let countMax = 16

    package let history: UInt64
    /// The last entry of that history which the restore took over.
    package let index: LogIndex

    package init(history: UInt64, index: LogIndex) {
        self.history = history
        self.index = index
    }

    /// A history that the operator has given up, of which the cluster has taken over no state.
    package static func givenUp(_ history: UInt64) -> Ancestor { Ancestor(history: history, index: LogIndex(.max)) }

    package var isGivenUp: Bool { index == LogIndex(.max) }

    /// The value of `metaKey`.
    package static func encode(_ list: [Ancestor]) -> Bytes {
        Bytes(list.prefix(countMax).flatMap { MetaKeys.bigEndian($0.history) + MetaKeys.bigEndian($0.index.rawValue) })
    }

    /// Returns the ID of a history. The cluster ID alone is not unique, because it is derived from flags.
    ///
    /// - Parameter bootstrap: See `MetaKeys.bootstrap`; 0 for a cluster that version 0.1 or 0.2 bootstrapped.
    package static func history(clusterID: UInt64, bootstrap: UInt64) -> UInt64 { clusterID ^ bootstrap }

    /// Decodes the value of `metaKey`.
    package static func list(_ value: Bytes?) -> [Ancestor] {
        let bytes = value?.array ?? []
        func number(at start: Int) -> UInt64 { bytes[start..<start + 8].reduce(0) { $0 << 8 | UInt64($1) } }
        return (0..<bytes.count / 16).map {
            Ancestor(history: number(at: 16 * $0), index: LogIndex(number(at: 16 * $0 + 8)))
        }
    }

    /// Adds the history of an image to its ancestors, before a restore replaces its identity.
    ///
    /// - Parameter index: The last entry in the image.
    package static func record(in meta: inout [MetaChange], index: LogIndex) {
        func value(_ key: Bytes) -> Bytes? { meta.first { $0.key == key }?.value }
        let bootstrap = value(MetaKeys.bootstrap).flatMap(MetaKeys.parseBigEndian)
        // An image of etcd has no history, and neither has one from before its cluster's first request.
        guard let clusterID = value(MetaKeys.cluster).flatMap(MetaKeys.parseBigEndian), bootstrap != 0 else { return }

        let own = Ancestor(history: history(clusterID: clusterID, bootstrap: bootstrap ?? 0), index: index)
        let all = encode([own] + list(value(metaKey)))
        let terms = value(MetaKeys.terms)

        meta.removeAll { $0.key == metaKey || $0.key == termsKey }
        if let terms { meta.append(MetaChange(key: termsKey, value: terms)) }
        meta.append(MetaChange(key: metaKey, value: all))
    }
}
