import Logging
import MartletTransport

extension ServerConfiguration {
    /// The fields of the log's first line: versions, the main settings, and the settings that have no effect.
    var startFields: Logger.Metadata {
        var fields: Logger.Metadata = [
            "version": "\(ProductVersion.product)", "etcd-version": "\(ProductVersion.api)", "name": "\(name)",
            "data-dir": "\(effectiveDataDirectory)", "initial-cluster-state": "\(initialClusterState.rawValue)",
            "advertise-client-urls": .list(advertiseClientURLs.map(\.description)),
            "initial-advertise-peer-urls": .list(initialAdvertisePeerURLs.map(\.description)),
            "heartbeat-interval": .duration(UInt64(heartbeatMilliseconds) * 1_000_000),
            "election-timeout": .duration(UInt64(electionMilliseconds) * 1_000_000),
            "quota-backend-bytes": .stringConvertible(quotaBytes),
            "max-request-bytes": .stringConvertible(maxRequestBytes),
            "auto-compaction-mode": "\(autoCompactionMode.rawValue)",
            "auto-compaction-retention": "\(autoCompactionRetention)",
            "feature-gates": .list(FeatureGate.allCases.filter { featureGates[$0] }.map(\.rawValue)),
        ]

        if !settingsWithoutEffect.isEmpty {
            fields["without-effect"] = .dictionary(
                settingsWithoutEffect.mapValues { text in Int(text).map { .stringConvertible($0) } ?? .string(text) })
        }
        return fields
    }
}
