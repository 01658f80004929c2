import ArgumentParser
import MartletBackups
import MartletPrimitives
import MartletRestore
import MartletToolSupport

/// The public keys that a file is encrypted for.
struct RecipientOptions: ParsableArguments {
    @Option(
        name: [.long, .customLong("backup-recipient")],
        help: ArgumentHelp(
            "Encrypt the file for this public key of the encryption tool age; may be repeated.", valueName: "key"))
    var recipient: [String] = []

    func read() throws(CommandError) -> [AgeRecipient] {
        let keys = try failingCommand { try AgeRecipient.list(recipient.joined(separator: ",")) }
        // An unset variable in a script must not lead to a file in clear text.
        guard keys.count >= recipient.count else { throw .badArguments("--recipient names no key") }
        return keys
    }
}

/// The private keys for encrypted files.
struct IdentityOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "A file with private keys of the encryption tool age, for encrypted backups.", valueName: "file"),
        completion: .file())
    var identity: [String] = []

    func read() throws(CommandError) -> [AgeIdentity] {
        try failingCommand { try identity.flatMap { try AgeIdentity.read($0) } }
    }

    /// Calls `body` with the path of a snapshot, which is a temporary copy if the file is encrypted.
    func withContent<Result>(
        of path: String, in parent: String? = nil, _ body: (String) throws -> Result
    ) throws(CommandError) -> Result {
        let identities = try read()
        return try failingCommand { try AgeReader.withContent(of: path, identities: identities, in: parent, body) }
    }
}

/// The flags that describe a backup location. The S3 flags have the same names and environment variables as the
/// server's.
struct LocationOptions: ParsableArguments {
    @OptionGroup var keys: IdentityOptions

    @Option(help: "Use only the chain with this number, which `backup list` shows.")
    var chain: String?

    @Option(help: "Use only the backups of the history with this ID, which `backup list` shows.")
    var history: String?

    @Option(name: .customLong("backup-s3-endpoint"), help: "The URL of the S3 server; Amazon's by default.")
    var endpoint: String?

    @Option(name: .customLong("backup-s3-region"), help: "The region of the bucket; us-east-1 by default.")
    var region: String?

    @Option(
        name: .customLong("backup-s3-ca-file"), help: "The CA of the S3 server; the system's by default.",
        completion: .file())
    var caFile: String?

    @Option(
        name: .customLong("backup-s3-credentials-file"),
        help: "An AWS credentials file with the access keys for S3. Without it, the keys come from the environment.",
        completion: .file())
    var credentialsFile: String?

    @Flag(
        name: .customLong("backup-s3-virtual-host"), help: "Address the bucket as BUCKET.HOST instead of HOST/BUCKET.")
    var usesVirtualHost = false

    func settings(_ address: String) -> LocationSettings {
        func variable(_ name: String) -> String? {
            Environment.value("ETCD_BACKUP_S3_" + name).flatMap { $0.isEmpty ? nil : $0 }
        }

        var settings = LocationSettings()
        settings.address = address
        settings.s3Endpoint = endpoint ?? variable("ENDPOINT") ?? ""
        settings.s3Region = region ?? variable("REGION") ?? settings.s3Region
        settings.s3CAFile = caFile ?? variable("CA_FILE") ?? ""
        settings.s3CredentialsFile = credentialsFile ?? variable("CREDENTIALS_FILE") ?? ""
        settings.s3UsesVirtualHost =
            usesVirtualHost || ["true", "t", "1"].contains(variable("VIRTUAL_HOST")?.lowercased())
        return settings
    }

    func openLocation(_ address: String) throws(CommandError) -> any BackupLocation {
        for warning in settings(address).warnings { Output.error("Warning: \(warning)") }
        return try failingCommand { try settings(address).openWaiting() }
    }

    func open(_ address: String) throws(CommandError) -> BackupArchive {
        let identities = try keys.read()
        let location = try openLocation(address)
        return try failingCommand {
            try BackupArchive(location, address: address, identities: identities, chain: chain, history: history)
        }
    }

    /// Throws if `text` is a relative time, such as "10m ago", and this machine's clock is behind the backups.
    static func checkClock(for text: String?, against archive: BackupArchive) throws(CommandError) {
        guard isRelative(text) else { return }
        try failingCommand { try archive.checkClock(now: UTCTime.now) }
    }

    /// True for a valid time that depends on this machine's clock.
    static func isRelative(_ text: String?) -> Bool {
        guard let text else { return false }
        return (try? GivenTime(text, flag: "", now: UTCTime.now))?.isRelative == true
    }

    /// Parses the value of a flag for a time, in seconds since 1970. It tells the user how a local time was read.
    static func time(_ text: String, flag: String) throws(CommandError) -> Int {
        let time = try GivenTime(text, flag: flag, now: UTCTime.now)
        if let note = time.note { Output.error(note) }
        return time.seconds
    }
}
