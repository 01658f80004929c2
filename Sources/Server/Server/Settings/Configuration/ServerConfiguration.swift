import MartletPeers
package import MartletTransport
import MartletTransportSecurity

/// The settings of the server, with etcd's defaults. `FlagTable` fills them from flags, environment or a file, and
/// `validate()` checks them. They do not change while the server runs.
package struct ServerConfiguration: Sendable {
    package enum ClusterState: String, Sendable { case new, existing }
    package enum CompactionMode: String, Sendable { case periodic, revision }
    package enum LogFormat: String, Sendable { case json, console }
    package enum MetricsLevel: String, Sendable { case basic, extensive }

    // Member.
    package var name = "default"
    package var dataDirectory = ""
    package var walDirectory = ""
    /// True if the process only describes how it would convert etcd's data directory, and then exits.
    package var isDryRun = false
    package var backup = BackupSettings()
    package var listenClientURLs = [ServerURL.localhost(port: 2379)]
    package var advertiseClientURLs = [ServerURL.localhost(port: 2379)]
    package var listenPeerURLs = [ServerURL.localhost(port: 2380)]
    package var initialAdvertisePeerURLs = [ServerURL.localhost(port: 2380)]
    package var listenMetricsURLs: [ServerURL] = []
    package var listenClientHTTPURLs: [ServerURL] = []
    /// Other processes may listen on the same ports (SO_REUSEPORT).
    package var reusesPort = false
    package var initialCluster = ""
    package var initialClusterState = ClusterState.new
    package var initialClusterToken = "etcd-cluster"
    var featureGates = FeatureGates()
    package var discovery = DiscoveryFlags()
    package var proxy = ProxyFlags()
    var volatile = VolatileSettings()
    /// `--cluster-init` and `--join`.
    var createsAuthority = false
    var joinToken: JoinToken?
    var storeOnly: StoreOnlyAddress?
    /// Set if the cluster has a CA of its own.
    var pki: MemberPKI?
    /// `--tls-san`.
    var certificateHosts: [String] = []
    var movedMembers: InitialCluster?
    /// False if `initialAdvertisePeerURLs` has its default.
    var hasGivenPeerURLs = false

    // Raft.
    /// Milliseconds between two heartbeats of a leader; one Raft tick.
    package var heartbeatMilliseconds = 100
    /// Milliseconds without a leader before an election; at least five heartbeats, at most 50,000.
    package var electionMilliseconds = 1000
    package var preVote = true
    /// A member that starts waits for one heartbeat, and not for a whole election timeout, before it campaigns.
    package var initialElectionTickAdvance = true
    /// True if changes of membership that could lose the quorum are refused.
    package var strictReconfigCheck = true
    /// The largest number of learners.
    package var learnersMax = 1
    /// Start as the only member of the cluster, with the existing data.
    package var forceNewCluster = false
    package var repairsStore = true
    /// True if an empty member waits for all members of `initialCluster` before it bootstraps.
    package var bootstrapNeedsAll = false
    /// Empty unless the member is a pod of a StatefulSet, and has that pod's name.
    package var statefulSetNamespace = ""

    // Limits.
    /// The quota of live bytes. A negative value means no limit. 0 on the command line means 2 GiB.
    package var quotaBytes: Int64 = 2 << 30
    package var maxTxnOperations = 128
    package var maxRequestBytes = 1_572_864
    /// The limit of streams for each connection; nil for the transport's default.
    package var maxConcurrentStreams: UInt32?
    /// The number of event loops; 0 to derive it from the number of processors.
    package var eventLoops: Int = 0
    package var keepaliveMinSeconds = 5.0
    package var keepaliveIntervalSeconds = 7200.0
    package var keepaliveTimeoutSeconds = 20.0
    package var watchProgressNotifySeconds = 600.0

    // Compaction.
    package var autoCompactionMode = CompactionMode.periodic
    /// The text of the flag: hours or a duration in mode periodic, a number of revisions in mode revision. "0" is off.
    package var autoCompactionRetention = "0"
    /// The number of keys that one step of a sweep visits, and the pause between two steps.
    package var compactionStepKeys = 512
    package var compactionPauseSeconds = 0.0
    /// The interval of the feature gate CompactHashCheck.
    package var compactHashCheckSeconds = 60.0
    /// The time between two comparisons of all stored records; 0 for none.
    package var corruptCheckSeconds = 0.0

    // The origins and hosts that plain HTTP requests may name. `*` or an empty list allows all.
    package var allowedOrigins: Set<String> = ["*"]
    package var allowedHosts: Set<String> = ["*"]
    package var servesJSON = true
    package var servesConsole = true

    // Client TLS.
    package var certificateFile = ""
    package var keyFile = ""
    package var trustedCAFile = ""
    package var clientCertificateAuth = false
    package var clientCRLFile = ""
    package var clientAllowedHostnames: [String] = []
    package var clientAllowedCommonNames: [String] = []
    package var autoTLS = false
    package var selfSignedValidityYears = 1
    package var cipherSuites: [String] = []
    package var tlsMinimumVersion = "TLS1.2"
    package var tlsMaximumVersion = ""

    // Users.
    /// `simple`, or `jwt` and its options: see `TokenKind`.
    package var authToken = "simple"
    /// Seconds that a simple token lives after its last use.
    package var authTokenSeconds = 300
    /// The bcrypt cost. Each increment doubles the time for hashing a password.
    package var bcryptCost = PasswordHasher.costDefault

    // Peer TLS. It uses the same cipher suites and versions as client TLS.
    package var peerTLS = PeerTLSFlags()

    // Logs and metrics.
    package var logLevel = "info"
    package var logFormat = LogFormat.json
    var logOutputs = [LogDestination.standardError]
    var rotatesLog = false
    var logRotation = LogRotation()
    /// The durations above which a batch of entries and a unary call are logged as slow.
    package var slowApplySeconds = 0.1
    package var slowCallSeconds = 0.3
    package var metricsLevel = MetricsLevel.basic

    // Unsafe.
    package var unsafeNoFsync = false

    /// Warnings about the settings, such as flags without effect. Logged at start.
    package var notes: [String] = []
    /// The values of the given flags that have no effect, by name. Logged at start.
    var settingsWithoutEffect: [String: String] = [:]

    package init() {}

    /// The data directory. Its default is the member's name with the suffix `.martlet`.
    package var effectiveDataDirectory: String {
        dataDirectory.isEmpty ? name + ".martlet" : dataDirectory
    }

    /// `initialCluster`, or this member alone if it is empty.
    package var effectiveInitialCluster: String {
        if !initialCluster.isEmpty { return initialCluster }
        return initialAdvertisePeerURLs.map { "\(name)=\($0)" }.joined(separator: ",")
    }
}

/// An error in the settings: one line that says what is allowed.
package struct ConfigurationError: Error, CustomStringConvertible {
    package let description: String
    /// True if the command line cannot be parsed.
    package let isUsage: Bool

    package init(_ description: String, isUsage: Bool = false) {
        self.description = description
        self.isUsage = isUsage
    }
}

extension ServerConfiguration {
    /// The upper limit of `--max-request-bytes`. Members cannot send each other larger entries.
    package static let requestBytesMax = 64 << 20

    /// Checks combinations of settings. Source: etcd's start-up checks.
    package func validate() throws(ConfigurationError) {
        if electionMilliseconds < 5 * heartbeatMilliseconds {
            throw ConfigurationError(
                "--election-timeout[\(electionMilliseconds)ms] should be at least as 5 times as "
                    + "--heartbeat-interval[\(heartbeatMilliseconds)ms]")
        }
        if electionMilliseconds > 50_000 {
            throw ConfigurationError(
                "--election-timeout[\(electionMilliseconds)ms] is too long, and should be set less than 50000ms")
        }

        if rotatesLog, logOutputs.count(where: \.isFile) != 1 {
            throw ConfigurationError("--log-outputs requires a single file path when --enable-log-rotation is set")
        }

        try discovery.validate(hasInitialCluster: !initialCluster.isEmpty)
        try validateTLS()
        try peerTLS.validate(isNeeded: (listenPeerURLs + initialAdvertisePeerURLs).contains { $0.isSecure })
        _ = try AutoCompaction(mode: autoCompactionMode, retention: autoCompactionRetention)
    }

    private func validateTLS() throws(ConfigurationError) {
        let secureURL = (listenClientURLs + listenClientHTTPURLs).first { $0.isSecure }
        if certificateFile.isEmpty != keyFile.isEmpty {
            throw ConfigurationError("--cert-file and --key-file go together: one of them is missing")
        }
        if let secureURL, certificateFile.isEmpty, !autoTLS {
            throw ConfigurationError(
                "an https client URL (\(secureURL)) needs --cert-file and --key-file, or --auto-tls")
        }
        if let url = listenMetricsURLs.first(where: \.isSecure), certificateFile.isEmpty, !autoTLS {
            throw ConfigurationError(
                "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url \(url)")
        }
        if clientCertificateAuth, trustedCAFile.isEmpty {
            throw ConfigurationError("--client-cert-auth needs --trusted-ca-file")
        }

        let versions = ["", "TLS1.2", "TLS1.3"]
        guard versions.contains(tlsMinimumVersion), versions.contains(tlsMaximumVersion) else {
            throw ConfigurationError("--tls-min-version and --tls-max-version take TLS1.2 or TLS1.3")
        }
        if tlsMaximumVersion == "TLS1.2", tlsMinimumVersion == "TLS1.3" {
            throw ConfigurationError("--tls-min-version must not be higher than --tls-max-version")
        }

        if tlsMinimumVersion == "TLS1.3", !cipherSuites.isEmpty {
            throw ConfigurationError("--cipher-suites cannot be chosen when --tls-min-version is TLS1.3")
        }
        do throws(TLSError) { try TLSConfiguration.check(cipherSuites: cipherSuites) } catch {
            throw ConfigurationError("--cipher-suites: \(error.message)")
        }

        // A member that also serves clients without TLS is usable although no handshake can succeed.
        let needsTLS = (listenClientURLs + listenClientHTTPURLs).allSatisfy(\.isSecure)
        if needsTLS, tlsMaximumVersion == "TLS1.2", TLSConfiguration.excludesTLS12(cipherSuites: cipherSuites) {
            throw ConfigurationError(
                "--cipher-suites names only suites of TLS 1.3, but --tls-max-version is TLS1.2: no client could connect"
            )
        }
    }
}
