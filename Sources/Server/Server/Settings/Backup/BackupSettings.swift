package import MartletBackups
import MartletDiagnosis
import MartletPrimitives

/// The settings of scheduled backups.
package struct BackupSettings: Sendable {
    /// The backup location. Its address is empty if backups are off.
    package var location: LocationSettings = LocationSettings()
    package var intervalSeconds = 3600.0
    /// The time between two incremental files; 0 without continuous backups.
    package var changesIntervalSeconds = 0.0
    package var kept = BackupRetention.Counts()
    /// The values of all `--backup-recipient` flags, each followed by a comma.
    package var recipients = ""

    static let flags: [Flag] = [
        .text(
            "backup-to", "LOCATION", "backup location for scheduled backups: a directory or s3://BUCKET/PREFIX",
            default: "none",
            \.backup.location.address),
        .duration("backup-interval", "time between two snapshots", default: "1h", \.backup.intervalSeconds),
        .duration(
            "backup-changes-interval",
            "time between two incremental files, which hold the writes since the last one; 10s is recommended",
            default: "off",
            \.backup.changesIntervalSeconds),
        .number("backup-keep", "number of the newest snapshots that are kept", 1...100_000, \.backup.kept.newest),
        .number(
            "backup-keep-daily", "number of days whose first snapshot is kept too; 7 is recommended", 0...100_000,
            \.backup.kept.daily),
        .number(
            "backup-keep-weekly", "number of weeks whose first snapshot is kept too; 6 is recommended", 0...100_000,
            \.backup.kept.weekly),
        .custom(
            "backup-free-percent", "N",
            "percentage of the host's own disk that growing backups leave free: the kubelet's eviction threshold",
            default: "5, and 15 where thinning achieves that", form: .number
        ) { (configuration, text) throws(ConfigurationError) in
            configuration.backup.location.freePercent = try Flag.integer(text, 0...90)
        },
        // As with age, a repeated flag adds a recipient. A recipient that was silently dropped could not decrypt the
        // backups.
        .custom(
            "backup-recipient", "KEY,...", "encrypt backups for these public keys of the encryption tool age",
            default: "none"
        ) {
            (configuration, text) throws(ConfigurationError) in
            configuration.backup.recipients += text + ","
        },
        .text(
            "backup-s3-endpoint", "URL", "S3 server", default: "Amazon's for the region", \.backup.location.s3Endpoint),
        .text("backup-s3-region", "NAME", "region of the bucket", \.backup.location.s3Region),
        .text("backup-s3-ca-file", "FILE", "CA of the S3 server", default: "the system's", \.backup.location.s3CAFile),
        .text(
            "backup-s3-credentials-file", "FILE",
            "AWS credentials file with the access keys for S3, read again for each request",
            default: "the environment's", \.backup.location.s3CredentialsFile),
        .boolean(
            "backup-s3-virtual-host", "address the bucket as BUCKET.HOST instead of HOST/BUCKET",
            \.backup.location.s3UsesVirtualHost),
    ]

    var isOn: Bool { !location.address.isEmpty }
    var isContinuous: Bool { changesIntervalSeconds > 0 }

    var schedule: BackupSchedule {
        BackupSchedule(
            rule: RetentionRule(kept, intervalSeconds: Int(intervalSeconds)),
            changesMilliseconds: Int((changesIntervalSeconds * 1000).rounded()), isEncrypted: !recipients.isEmpty,
            isBucket: location.isBucket)
    }

    /// The settings that should be equal on all members. The metrics port shows them, so locations and keys are
    /// digests.
    var sharedFlags: [FlagReport] {
        func digest(_ kind: String, _ parts: [Substring]) -> String {
            let text = Array(parts.joined(separator: ",").utf8)
            return parts.isEmpty
                ? "none" : "\(kind) with the checksum " + text.withUnsafeBytes { CRC32C.checksum($0) }.hex(width: 8)
        }

        let keys = Set(recipients.lowercased().split { $0 == "," || $0.isWhitespace }).sorted()
        return [
            FlagReport(name: "backup-to", value: digest("a location", location.address.split(atByte: "/"))),
            FlagReport(name: "backup-recipient", value: digest("keys", keys)),
            FlagReport(name: "backup-interval", value: "\(intervalSeconds)s"),
            FlagReport(name: "backup-keep", value: "\(kept.newest)"),
            FlagReport(name: "backup-keep-daily", value: "\(kept.daily)"),
            FlagReport(name: "backup-keep-weekly", value: "\(kept.weekly)"),
        ]
    }

    /// Checks the intervals, and returns the recipients.
    func checkedRecipients() throws(ConfigurationError) -> [AgeRecipient] {
        guard intervalSeconds >= 1 else { throw ConfigurationError("--backup-interval must be at least 1s") }
        guard !isContinuous || changesIntervalSeconds >= 0.1 else {
            throw ConfigurationError("--backup-changes-interval must be at least 100ms")
        }

        let list: [AgeRecipient]
        do { list = try AgeRecipient.list(recipients) } catch {
            throw ConfigurationError("--backup-recipient: \(error)")
        }
        guard list.isEmpty == recipients.isEmpty else { throw ConfigurationError("--backup-recipient names no key") }
        return list
    }

    /// Opens the location for one thread.
    func openLocation(pause: @escaping BackupPause) throws(ConfigurationError) -> any BackupLocation {
        do {
            let opened = try location.open(createsDirectory: true, pause: pause)
            return location.isBucket ? opened : GuardedDirectory(opened, path: location.address, pause: pause)
        } catch {
            throw ConfigurationError("--backup-to: \(error)")
        }
    }
}
