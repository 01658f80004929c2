package import MartletMemberCore
import MartletPrimitives

/// The schedule of automatic compactions. Source: etcd's `--auto-compaction-mode` and `--auto-compaction-retention`.
package struct AutoCompaction: Sendable, Equatable {
    package let policy: AutoCompactor.Policy

    package init(mode: ServerConfiguration.CompactionMode, retention: String) throws(ConfigurationError) {
        guard !retention.isEmpty else {
            policy = .off
            return
        }

        switch mode {
        case .revision:
            guard let count = Int64(retention), count >= 0 else {
                throw ConfigurationError(
                    "--auto-compaction-retention takes a number of revisions in mode revision, got \"\(retention)\"")
            }
            policy = count == 0 ? .off : .revisions(count)
        case .periodic:
            // A number without a unit counts hours.
            guard let span = GoDuration(Int64(retention) == nil ? retention : retention + "h"), span.nanoseconds >= 0
            else {
                throw ConfigurationError(
                    "--auto-compaction-retention takes hours or a duration such as 30m, got \"\(retention)\"")
            }
            policy = span.nanoseconds == 0 ? .off : .periodic(seconds: span.seconds)
        }
    }
}
