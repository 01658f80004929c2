import MartletPeers
import MartletPrimitives
import MartletTransport

/// All settings of the server. The table defines the effect of current, old and unsupported names, for the command
/// line, the environment and the configuration file.
enum FlagTable {
    /// The settings with an effect, in the order of `--help`.
    static let groups: [(title: String, flags: [Flag])] = [
        ("Member", member), ("JSON over HTTP", http), ("Raft", raft), ("Limits", limits),
        ("Compaction", compaction), ("TLS for clients", clientTLS), ("TLS for peers", peerTLS), ("Users", users),
        ("Logs and metrics", observability), ("Discovery at first start", discoveryByDNS + discoveryByToken),
        ("Backups", BackupSettings.flags), ("Leases in memory", VolatileSettings.flags), ("Feature gates", gates),
        ("Unsafe", unsafe),
    ]

    static let all: [Flag] = groups.flatMap(\.flags) + restricted + withoutEffect + oldNames

    private static let byName = Dictionary(all.map { ($0.name, $0) }) { first, _ in first }
    private static let byEnvironmentName = Dictionary(all.map { ($0.environmentName, $0) }) { first, _ in first }

    static func flag(_ name: String) -> Flag? { byName[name] }

    static func flag(environmentName: String) -> Flag? { byEnvironmentName[environmentName] }

    /// Returns the flag name that is closest to a misspelled `name`, within an edit distance of three.
    static func suggestion(for name: String, among flags: [Flag] = all) -> String? {
        let candidates = flags.map { (name: $0.name, distance: editDistance($0.name, name)) }
        guard let closest = candidates.min(by: { $0.distance < $1.distance }) else { return nil }

        return closest.distance <= min(3, name.utf8.count / 2) ? closest.name : nil
    }

    private static let member: [Flag] = [
        .text("name", "NAME", "human-readable name of this member", \.name),
        .text("data-dir", "DIR", "data directory", default: "NAME.martlet", \.dataDirectory),
        .custom(
            DataDirectoryChoice.defaultFlag, "DIR",
            "data directory if no other setting names one; for systemd units and container images"
        ) { (_, _) throws(ConfigurationError) in },
        .text(
            "wal-dir", "DIR", "directory of the write-ahead log", default: "inside the data directory", \.walDirectory),
        .boolean("dry-run", "check etcd's data directory, say what a start would convert, and exit", \.isDryRun),
        .urls("listen-client-urls", "where clients connect", \.listenClientURLs),
        .advertisedURLs("advertise-client-urls", "client URLs advertised to the cluster", \.advertiseClientURLs),
        .urls("listen-peer-urls", "where peers connect", \.listenPeerURLs),
        .advertisedURLs(
            "initial-advertise-peer-urls", "peer URLs advertised to the cluster", \.initialAdvertisePeerURLs),
        .urls("listen-metrics-urls", "metrics and health without gRPC", \.listenMetricsURLs),
        .urls("listen-client-http-urls", "plain HTTP for clients, away from the gRPC port", \.listenClientHTTPURLs),
        .boolean(
            "cluster-init",
            "start a new cluster that issues its own certificates, and that other members join with tokens",
            \.createsAuthority),
        .join, .storeOnly, .certificateHosts, .movedMembers,
        .custom("initial-cluster", "NAME=URL,...", "members at first start", default: "this member") {
            (configuration, text) throws(ConfigurationError) in
            configuration.initialCluster = Flag.tidy(urls: text, emptyHost: "0.0.0.0")
        },
        .choice("initial-cluster-state", "new or existing", \.initialClusterState),
        .text(
            "initial-cluster-token", "TOKEN", "part of the cluster's identity, to tell clusters apart",
            \.initialClusterToken),
        .boolean(
            "bootstrap-needs-all", "create a new cluster only after all members of --initial-cluster have responded",
            \.bootstrapNeedsAll),
        .text(
            "statefulset-namespace", "NAME", "namespace of this member's pod; remedies then use kubectl",
            \.statefulSetNamespace),
        .boolean("socket-reuse-port", "let another process listen on the same ports (SO_REUSEPORT)", \.reusesPort),
        .custom(
            "socket-reuse-address", "", "listen on addresses in state TIME_WAIT (SO_REUSEADDR); always done",
            default: "true", form: .boolean
        ) { (configuration, text) throws(ConfigurationError) in
            guard Flag.truth(of: text) != true else { return }
            configuration.notes.append("--socket-reuse-address has no effect: addresses are always reused")
        },
    ]

    private static let http: [Flag] = [
        .boolean("enable-grpc-gateway", "serve the API as JSON over HTTP", \.servesJSON),
        .boolean("enable-console", "serve a read-only web page at /console", \.servesConsole),
        .names("cors", "ORIGIN,...", "origins of web pages that may use HTTP; * for all", \.allowedOrigins),
        .names(
            "host-whitelist", "NAME,...", "host names under which clients may use HTTP without TLS; * for all",
            \.allowedHosts),
    ]

    private static let raft: [Flag] = [
        .number("heartbeat-interval", "milliseconds between heartbeats", 1...10_000, \.heartbeatMilliseconds),
        .number(
            "election-timeout", "milliseconds without a leader before an election", 1...1_000_000,
            \.electionMilliseconds),
        .boolean("pre-vote", "before starting an election, ask the other members whether it could win", \.preVote),
        .boolean(
            "initial-election-tick-advance", "wait one heartbeat only before the first election",
            \.initialElectionTickAdvance),
        .boolean(
            "strict-reconfig-check", "refuse membership changes that could lose the quorum", \.strictReconfigCheck),
        .boolean("auto-repair", "replace a damaged or differing store by that of another member", \.repairsStore),
        .number(
            "max-learners", "maximum number of learners in the cluster; set the same number on every member", 1...7,
            \.learnersMax),
    ]

    private static let limits: [Flag] = [
        .custom(
            "quota-backend-bytes", "BYTES",
            "limit on keys and history that is not compacted; 0 is 2 GiB, negative is no limit", default: "0",
            form: .number
        ) {
            (configuration, text) throws(ConfigurationError) in
            let bytes = try Flag.integer(text, Int.min...Int.max)
            configuration.quotaBytes = bytes == 0 ? 2 << 30 : Int64(bytes)
        },
        .number("max-txn-ops", "maximum number of operations in a transaction", 0...1_000_000, \.maxTxnOperations),
        .custom(
            "max-request-bytes", "BYTES", "maximum size of a request, at most 64 MiB", default: "1572864", form: .number
        ) {
            (configuration, text) throws(ConfigurationError) in
            let bytes = try Flag.integer(text, 1...Int.max)
            configuration.maxRequestBytes = min(bytes, ServerConfiguration.requestBytesMax)
            if bytes > configuration.maxRequestBytes {
                configuration.notes.append(
                    "--max-request-bytes is taken as \(configuration.maxRequestBytes): members send each other no more")
            }
        },
        .custom(
            "max-concurrent-streams", "N", "maximum number of streams per connection", default: "4294967295",
            form: .number
        ) {
            (configuration, text) throws(ConfigurationError) in
            let count = try Flag.integer(text, 1...Int(UInt32.max))
            configuration.maxConcurrentStreams = UInt32(count)
        },
        .number(
            "event-loops", "threads that serve connections; 0 is one for each processor beyond three, and at least one",
            0...EventLoops.countMax, \.eventLoops),
        .duration(
            "grpc-keepalive-min-time", "minimum time between a client's pings", default: "5s", \.keepaliveMinSeconds),
        .duration(
            "grpc-keepalive-interval", "time between the server's pings on an idle connection", default: "2h",
            \.keepaliveIntervalSeconds),
        .duration(
            "grpc-keepalive-timeout", "time to wait for the response to a ping", default: "20s",
            \.keepaliveTimeoutSeconds),
        // 0 means the default. Shorter times are raised to the minimum. Source: etcd 3.5.1.
        .custom(
            "watch-progress-notify-interval", "DURATION", "time between progress notifications of idle watches",
            default: "10m", form: .duration
        ) { (configuration, text) throws(ConfigurationError) in
            let value = try Flag.duration(text)
            configuration.watchProgressNotifySeconds = value == 0 ? 600 : max(value, 0.1)
            if value > 0, value < 0.1 {
                configuration.notes.append("--watch-progress-notify-interval is taken as 100ms, the shortest")
            }
        },
    ]

    private static let compaction: [Flag] = [
        .choice("auto-compaction-mode", "periodic or revision", \.autoCompactionMode),
        .text(
            "auto-compaction-retention", "N",
            "history to keep: hours or a duration in mode periodic, a number of revisions in mode revision; 0 is off; "
                + "if space runs out, less is kept",
            \.autoCompactionRetention),
        .custom(
            "compaction-batch-limit", "N", "keys in one step of removing compacted history", default: "512",
            form: .number
        ) {
            (configuration, text) throws(ConfigurationError) in
            let count = try Flag.integer(text, 0...Int(Int32.max))
            configuration.compactionStepKeys = count > 0 ? count : ServerConfiguration().compactionStepKeys
        },
        .duration(
            "compaction-sleep-interval", "pause between two steps of removing compacted history", default: "0s",
            \.compactionPauseSeconds),
    ]

    private static let clientTLS: [Flag] = [
        .text("cert-file", "FILE", "server certificate for clients", \.certificateFile),
        .text("key-file", "FILE", "key of the server certificate", \.keyFile),
        .text(
            "trusted-ca-file", "FILE", "CA of client certificates; with it, every client needs a certificate",
            \.trustedCAFile),
        .boolean("client-cert-auth", "require client certificates", \.clientCertificateAuth),
        .text("client-crl-file", "FILE", "revoked client certificates", \.clientCRLFile),
        .list(
            "client-cert-allowed-hostname", "NAME,...", "names allowed in client certificates", \.clientAllowedHostnames
        ),
        .list(
            "client-cert-allowed-cn", "NAME,...", "common names allowed in client certificates",
            \.clientAllowedCommonNames),
        .boolean("auto-tls", "generate a self-signed certificate for clients", \.autoTLS),
        .number(
            "self-signed-cert-validity", "number of years for which a self-signed certificate is valid", 1...100,
            \.selfSignedValidityYears),
        .list("cipher-suites", "NAME,...", "TLS 1.2 cipher suites by their Go names", \.cipherSuites),
        .text("tls-min-version", "TLS1.2|TLS1.3", "lowest TLS version", \.tlsMinimumVersion),
        .text("tls-max-version", "TLS1.2|TLS1.3", "highest TLS version", default: "the newest", \.tlsMaximumVersion),
    ]

    private static let users: [Flag] = [
        .custom(
            "auth-token", "KIND", "simple, or jwt,sign-method=..,priv-key=FILE,pub-key=FILE,ttl=..", default: "simple"
        ) { (configuration, text) throws(ConfigurationError) in
            guard ["", "simple", "jwt"].contains(String(text.prefix { $0 != "," })) else {
                throw ConfigurationError("must be simple or jwt,...")
            }

            // The options are checked here, where no message quotes them, because an option can be a secret.
            let options = text.split(separator: ",", omittingEmptySubsequences: false).dropFirst()
                .map { $0.split(separator: "=", omittingEmptySubsequences: false) }
            let isValid = options.allSatisfy { $0.count == 2 } && Set(options.map { $0[0] }).count == options.count
            guard isValid || !text.hasPrefix("jwt") else {
                throw ConfigurationError("invalid option: write each once, as NAME=VALUE; keys belong in files")
            }

            configuration.authToken = text
        },
        .custom(
            "auth-token-ttl", "SECONDS", "time for which a simple token is valid after its last use", default: "300",
            form: .number
        ) {
            (configuration, text) throws(ConfigurationError) in
            let seconds = try Flag.integer(text, 0...Int(UInt32.max))
            configuration.authTokenSeconds = seconds == 0 ? 300 : seconds
        },
        .custom(
            "bcrypt-cost", "N", "work for hashing a password, 4 to 31; doubles with each step", default: "10",
            form: .number
        ) {
            (configuration, text) throws(ConfigurationError) in
            let cost = try Flag.integer(text, 0...Int(UInt32.max))
            configuration.bcryptCost = (4...31).contains(cost) ? cost : PasswordHasher.costDefault
            if configuration.bcryptCost != cost {
                configuration.notes.append("--bcrypt-cost is taken as \(configuration.bcryptCost): it must be 4 to 31")
            }
        },
    ]

    private static let peerTLS: [Flag] = [
        .text("peer-cert-file", "FILE", "certificate for peers, as server and as client", \.peerTLS.certificateFile),
        .text("peer-key-file", "FILE", "key of the peer certificate", \.peerTLS.keyFile),
        .text(
            "peer-client-cert-file", "FILE", "a separate certificate for connections to peers",
            \.peerTLS.clientCertificateFile),
        .text(
            "peer-client-key-file", "FILE", "key of the certificate in --peer-client-cert-file", \.peerTLS.clientKeyFile
        ),
        .text(
            "peer-trusted-ca-file", "FILE", "CA of peer certificates; with it, every peer needs a certificate",
            \.peerTLS.trustedCAFile),
        .boolean("peer-client-cert-auth", "require certificates of peers", \.peerTLS.clientCertificateAuth),
        .text("peer-crl-file", "FILE", "revoked certificates of peers", \.peerTLS.revocationListFile),
        .boolean("peer-auto-tls", "generate a self-signed certificate for peers", \.peerTLS.isAutomatic),
        .list(
            "peer-cert-allowed-cn", "NAME,...", "common names allowed in peer certificates",
            \.peerTLS.allowedCommonNames),
        .list(
            "peer-cert-allowed-hostname", "NAME,...", "names allowed in peer certificates", \.peerTLS.allowedHostnames),
        .boolean(
            "peer-skip-client-san-verification", "do not look for a connecting peer's address in its certificate",
            \.peerTLS.skipsClientSANVerification),
    ]

    private static let observability: [Flag] = [
        .custom("log-level", "LEVEL", "debug, info, warn, error, panic or fatal", default: "info") {
            (configuration, text) throws(ConfigurationError) in
            let level = text.lowercased()
            guard ["debug", "info", "warn", "error", "dpanic", "panic", "fatal"].contains(level) else {
                throw ConfigurationError("must be debug, info, warn, error, panic or fatal")
            }
            configuration.logLevel = level
        },
        .choice("log-format", "json or console", \.logFormat),
        .custom("log-outputs", "LIST", "default, stderr, stdout, systemd/journal, or files", default: "default") {
            (configuration, text) throws(ConfigurationError) in
            var outputs: [LogDestination] = []
            for output in text.split(separator: ",").map({ LogDestination($0.trimmed) }) where !outputs.contains(output)
            {
                outputs.append(output)
            }
            if outputs.isEmpty { throw ConfigurationError("names no output") }
            configuration.logOutputs = outputs
        },
        .boolean("enable-log-rotation", "rotate the one file of --log-outputs", \.rotatesLog),
        .custom(
            "log-rotation-config-json", "JSON", "maxsize (MiB), maxage (days), maxbackups, localtime, compress",
            default: #"{"maxsize":100}"#
        ) { (configuration, text) throws(ConfigurationError) in
            configuration.logRotation = text.isEmpty ? LogRotation() : try LogRotation(json: text)
        },
        .positiveDuration(
            "warning-apply-duration", "warn of entries that take longer to apply", default: "100ms",
            \.slowApplySeconds),
        .positiveDuration(
            "warning-unary-request-duration", "warn of unary calls that take longer", default: "300ms",
            \.slowCallSeconds),
        .choice("metrics", "basic or extensive", \.metricsLevel),
    ]

    private static let gates: [Flag] = [
        .custom(
            "feature-gates", "GATE=BOOL,...",
            "etcd's feature gates; only CompactHashCheck, InitialCorruptCheck, SetMemberLocalAddr and "
                + "StopGRPCServiceOnDefrag have an effect"
        ) { (configuration, text) throws(ConfigurationError) in
            for gate in try configuration.featureGates.set(text) {
                guard let reason = gate.reasonForNoEffect else { continue }
                configuration.notes.append("--feature-gates: \(gate.rawValue) has no effect: \(reason)")
            }
        },
        .positiveDuration(
            "compact-hash-check-time", "time between the checks of CompactHashCheck", default: "1m",
            \.compactHashCheckSeconds),
        .duration(
            "corrupt-check-time", "time between comparisons of all members' stored records; 0 for none", default: "0s",
            \.corruptCheckSeconds),
        .gate("experimental-initial-corrupt-check", .initialCorruptCheck),
        .gate("experimental-compact-hash-check-enabled", .compactHashCheck),
        .gate("experimental-set-member-localaddr", .setMemberLocalAddress),
        .gate("experimental-stop-grpc-service-on-defrag", .stopServiceOnDefragment),
    ]

    private static let unsafe: [Flag] = [
        .boolean(
            "force-new-cluster", "start as the only member of a new cluster, with the data of the old one",
            \.forceNewCluster),
        .boolean("unsafe-no-fsync", "do not sync the write-ahead log: a crash loses data", \.unsafeNoFsync),
    ]
}
