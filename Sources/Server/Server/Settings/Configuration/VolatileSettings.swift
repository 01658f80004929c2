import Glibc
import MartletIOInterfaces
import MartletTransport

/// The settings of a volatile store: an ordinary member whose files are on a file system in memory. It holds only data
/// that is worthless after a reboot, such as the Leases of a single API server. `VolatileStart` prepares its directory.
struct VolatileSettings: Sendable {
    /// The socket of the durable store on the same machine; nil for a member that is not volatile.
    var durableURL: ServerURL?
    /// The file on a disk that remembers which revisions were handed out.
    var revisionFile = ""
    /// True unless the operator has chosen how much history is kept.
    var limitsHistory = false

    static let flags: [Flag] = [
        .custom(
            "volatile-beside", "SOCKET",
            "run as the volatile store, which keeps Kubernetes' Leases in memory, beside the single member at "
                + "this unix:// URL",
            default: "off"
        ) { (configuration, text) throws(ConfigurationError) in
            guard let url = try? ServerURL(text), url.scheme == .unix else {
                throw ConfigurationError("must be a unix:// URL: the durable store runs on the same machine")
            }
            configuration.volatile.durableURL = url
        },
        .text(
            "volatile-revision-file", "FILE",
            "file on a disk with which the volatile store keeps its revisions rising across reboots",
            default: "none", \.volatile.revisionFile),
    ]
}

extension ServerConfiguration {
    /// The upper limit holds 50,000 Leases of 900 bytes. Memory is taken only for the Leases that exist.
    private static let volatileQuotaLimits: ClosedRange<Int64> = (4 << 20)...(48 << 20)
    /// systemd refuses to reload its units if less than this is free in `/run`.
    private static let sparedRunBytes: Int64 = 16 << 20

    /// A third of the file system. The rest is for renewals beyond the quota, for partly used pages, and for the files
    /// of other programs.
    private var volatileQuotaBytes: Int64 {
        let limits = Self.volatileQuotaLimits
        var disk = statvfs()
        var path = dataDirectory
        while statvfs(path, &disk) != 0 {
            guard parentDirectory(of: path) != path else { return limits.lowerBound }
            path = parentDirectory(of: path)
        }

        // A tmpfs without a limit reports no size.
        guard disk.f_blocks > 0 else { return limits.upperBound }
        let diskBytes = Int64(Int32(clamping: disk.f_blocks)) * Int64(disk.f_frsize)
        return min(limits.upperBound, max(limits.lowerBound, (diskBytes - Self.sparedRunBytes) / 3))
    }

    /// Fills in the settings of a volatile store, and refuses those that would let another machine reach it.
    ///
    /// - Parameter given: the names of the settings that the operator has given.
    mutating func adoptVolatileSettings(given: Set<String>) throws(ConfigurationError) {
        guard let durableURL = volatile.durableURL else {
            if volatile.revisionFile.isEmpty { return }
            throw ConfigurationError("--volatile-revision-file needs --volatile-beside")
        }

        guard !volatile.revisionFile.isEmpty, !dataDirectory.isEmpty else {
            throw ConfigurationError("--volatile-beside needs --volatile-revision-file and --data-dir")
        }

        if let url = (listenClientURLs + listenClientHTTPURLs).first(where: { $0.host != nil }) {
            throw ConfigurationError("a volatile store serves one machine, so only unix sockets, and not \(url)")
        }
        if listenClientURLs.contains(where: { $0.address == durableURL.address }) {
            throw ConfigurationError("a volatile store needs a socket of its own: \(durableURL) is the durable store's")
        }

        let conflicts = [
            "listen-peer-urls", "initial-cluster", "cluster-init", "join", "discovery-srv", "discovery-token",
            "wal-dir",
        ]
        if let flag = conflicts.first(where: given.contains) {
            throw ConfigurationError(
                "--volatile-beside cannot be combined with --\(flag): a volatile store has no peers, and one directory")
        }

        listenPeerURLs = []
        // If --data-dir names a durable member's directory by mistake, that member's data stays untouched.
        dataDirectory += "/volatile"

        if !given.contains("quota-backend-bytes") { quotaBytes = volatileQuotaBytes }
        if !given.contains("auto-compaction-retention") {
            autoCompactionMode = .periodic
            autoCompactionRetention = "5m"
            volatile.limitsHistory = true
        }
    }
}
