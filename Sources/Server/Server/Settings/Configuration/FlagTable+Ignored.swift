/// Settings of etcd that have no effect in Martlet. They are accepted because manifests contain them.
extension FlagTable {
    /// Flags that accept only the listed values, because Martlet does not support the others.
    static let restricted: [Flag] =
        [.only("proxy", ["off"], "there is no proxy")]
        + ["discovery", "discovery-proxy"].map { .only($0, [""], "use --discovery-token and --discovery-endpoints") }

    /// Accepted with any value; a warning says why there is no effect.
    static let withoutEffect: [Flag] =
        storage + checks + logging + others + [logger, maxSnapshots, v2Deprecation]

    /// Older names of flags.
    static let oldNames: [Flag] = [
        ("ca-file", "trusted-ca-file"), ("peer-ca-file", "peer-trusted-ca-file"), ("log-output", "log-outputs"),
        ("experimental-max-learners", "max-learners"),
        ("experimental-compact-hash-check-time", "compact-hash-check-time"),
        ("experimental-corrupt-check-time", "corrupt-check-time"),
        ("experimental-compaction-batch-limit", "compaction-batch-limit"),
        ("experimental-compaction-sleep-interval", "compaction-sleep-interval"),
        ("experimental-warning-apply-duration", "warning-apply-duration"),
        ("experimental-warning-unary-request-duration", "warning-unary-request-duration"),
        ("experimental-peer-skip-client-san-verification", "peer-skip-client-san-verification"),
        ("experimental-watch-progress-notify-interval", "watch-progress-notify-interval"),
    ].map { old, current in
        Flag(name: old, form: flag(in: groups, current)?.form ?? .text, effect: .renamed(current))
    }

    private static func flag(in groups: [(title: String, flags: [Flag])], _ name: String) -> Flag? {
        groups.lazy.flatMap(\.flags).first { $0.name == name }
    }

    private static let storage =
        Flag.ignored(
            "the log is retained by size",
            [
                "snapshot-count", "snapshot-catchup-entries", "experimental-snapshot-catchup-entries",
                "experimental-snapshot-catch-up-entries", "max-wals",
            ])
        + Flag.ignored(
            "the store is persisted by bytes and time", ["backend-batch-interval", "backend-batch-limit"])
        + Flag.ignored(
            "there is no bbolt", ["backend-bbolt-freelist-type", "experimental-backend-bbolt-freelist-type"])
        + Flag.ignored(
            "Skipping defragmentation: free space is reused while running",
            ["bootstrap-defrag-threshold-megabytes", "experimental-bootstrap-defrag-threshold-megabytes"])
        + Flag.ignored(
            "the store is not locked in memory", switches: ["memory-mlock", "experimental-memory-mlock"])
        + Flag.ignored(
            "reads never wait for writes", switches: ["experimental-txn-mode-write-with-shared-buffer"])
        + Flag.ignored(
            "there is no v2 store", ["experimental-enable-v2v3"], switches: ["enable-v2"])

    private static let checks =
        Flag.ignored(
            "remaining times of leases are always kept",
            switches: ["experimental-enable-lease-checkpoint", "experimental-enable-lease-checkpoint-persist"])
        + Flag.ignored(
            "a downgrade lasts until it is cancelled", ["downgrade-check-time", "experimental-downgrade-check-time"],
            switches: ["next-cluster-version-compatible"])
        + Flag.ignored("silent peers are found by probes", ["raft-read-timeout", "raft-write-timeout"])

    private static let logging =
        Flag.ignored("the log's level is chosen by --log-level", ["log-package-levels"], switches: ["debug"])
        + Flag.ignored("profile with perf", switches: ["enable-pprof"])
        + Flag.ignored(
            "there is no tracing",
            ["address", "instance-id", "sampling-rate", "service-name"].flatMap {
                ["distributed-tracing-\($0)", "experimental-distributed-tracing-\($0)"]
            }, switches: ["enable-distributed-tracing", "experimental-enable-distributed-tracing"])

    private static let others =
        Flag.ignored("the server does not connect to itself", ["client-cert-file", "client-key-file"])
        + Flag.ignored(
            "there is no proxy",
            [
                "proxy-failure-wait", "proxy-refresh-interval", "proxy-dial-timeout", "proxy-write-timeout",
                "proxy-read-timeout",
            ])
        + Flag.ignored("a member exits when discovery fails", ["discovery-fallback"])
        + Flag.ignored(
            "every discovery request has a time limit", ["discovery-keepalive-time", "discovery-keepalive-timeout"])
        + Flag.ignored(
            "etcd ignores it too",
            switches: [
                "cluster-active-size", "cluster-remove-delay", "cluster-sync-interval", "config", "force",
                "max-result-buffer", "max-retry-attempts", "peer-heartbeat-interval", "peer-election-timeout",
                "retry-interval", "snapshot", "v", "vv",
            ])

    private static let logger = Flag.custom("logger", "zap", "the log has the format of zap") {
        (configuration, text) throws(ConfigurationError) in
        if text != "zap" { configuration.notes.append("--logger has no effect: the log has the format of zap") }
    }

    private static let maxSnapshots = Flag.custom("max-snapshots", "N", "no snapshot files are kept") {
        (configuration, _) throws(ConfigurationError) in
        configuration.notes.append("--max-snapshots has no effect: no snapshot files are kept")
    }

    // The note ends with etcd's text, because monitoring searches for it.
    private static let v2Deprecation = Flag.custom("v2-deprecation", "PHASE", "there is no v2 store") {
        (configuration, _) throws(ConfigurationError) in
        configuration.settingsWithoutEffect["v2-deprecation"] = "write-only"
        configuration.notes.append(
            "--v2-deprecation has no effect: there is no v2 store (etcd says: --v2-deprecation is deprecated and "
                + "scheduled for removal in v3.8. The default value is enforced, ignoring user input.)")
    }
}
