/// The settings of scheduled backups.
package struct BackupSettings: Sendable {
    /// A folder, or `s3://BUCKET/PREFIX`. Empty for no backups.
    package var destination = ""
    package var intervalSeconds = 3600.0
    package var keptCount = 24
    /// Empty for Amazon's endpoint of the region.
    package var s3Endpoint = ""
    package var s3Region = "us-east-1"
    package var s3CAFile = ""

    static let flags: [Flag] = [
        .text(
            "backup-to", "PLACE", "folder or s3://BUCKET/PREFIX for scheduled backups", default: "none",
            \.backup.destination),
        .duration("backup-interval", "time between two backups", default: "1h", \.backup.intervalSeconds),
        .number("backup-keep", "backups of this member that are kept", 1...100_000, \.backup.keptCount),
        .text("backup-s3-endpoint", "URL", "S3 server", default: "Amazon's for the region", \.backup.s3Endpoint),
        .text("backup-s3-region", "NAME", "region of the bucket", \.backup.s3Region),
        .text("backup-s3-ca-file", "FILE", "CA of the S3 server", default: "the system's", \.backup.s3CAFile),
    ]

    /// Checks the settings, but does not contact the destination: an outage there must not keep a member from starting.
    func makeDestination(stop: Latch) throws(ConfigurationError) -> any BackupDestination {
        guard intervalSeconds >= 1 else { throw ConfigurationError("--backup-interval must be at least 1s") }
        if destination.hasPrefix(S3Bucket.scheme) { return try S3Bucket(self, stop: stop) }
        guard !destination.drop(while: \.isLetter).hasPrefix("://") else {
            throw ConfigurationError("--backup-to takes a folder or s3://BUCKET/PREFIX")
        }
        return BackupFolder(path: destination)
    }
}
