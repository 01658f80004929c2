// The file which says that `martletctl setup`, `join` or `restore` has configured this host.
//
// Owner thread: none. Format: lines `NAME=value` without quotes, and comments that begin with `#`. A reader skips names
// that it does not know. Only root can read the file, because its URLs and the token are secrets.

/// What martletctl knows about the service on its own host. An empty text means "none".
package struct HostRecord: Equatable, Sendable {
    package static let path = "/etc/martlet/host.conf"

    package var endpoint = "https://localhost:2379"
    package var caFile = "/var/lib/martlet/pki/ca.crt"
    package var certificateFile = "/var/lib/martlet/pki/client.crt"
    package var keyFile = "/var/lib/martlet/pki/client.key"
    /// A directory, or `s3://BUCKET/PREFIX`.
    package var backupLocation = ""
    /// The mount point of the backup directory's disk, unless that is the system disk.
    package var backupMount = ""
    /// The location that the backups had before a restore put them on the host's own disk.
    package var meantLocation = ""
    /// The file with the backups' private key, as `--identity` takes it.
    package var identityFile = ""
    package var notifyURL = ""
    package var heartbeatURL = ""
    /// The path at which the recovery file was written. The user may have moved the file to another machine since.
    package var recoveryFile = ""
    /// The secret of k3s' token that the recovery file has.
    package var k3sToken = ""
    /// The ID of the invitation by which the member has joined.
    package var invitation = ""
    private var elections: String = ""
    private var role: String = ""
    private var leaseStorage: String = ""

    /// Nil unless the user has chosen where the Leases are kept.
    package var leases: LeaseStorage? {
        get { LeaseStorage(rawValue: leaseStorage) }
        set { leaseStorage = newValue?.rawValue ?? "" }
    }

    /// Nil unless `--election-timers` was given, or the host has become one of several servers since that flag exists.
    package var electionTimers: Elections.Choice? {
        get { Elections.Choice(rawValue: elections) }
        set { elections = newValue?.rawValue ?? "" }
    }

    /// True if the host's member is store-only. The host then has no backups, and no k3s that belongs to the cluster.
    package var isStoreOnly: Bool {
        get { role == "store-only" }
        set { role = newValue ? "store-only" : "" }
    }

    private static var fields: [(name: String, value: WritableKeyPath<HostRecord, String>)] {
        [
            ("ENDPOINT", \.endpoint), ("CACERT", \.caFile), ("CERT", \.certificateFile), ("KEY", \.keyFile),
            ("BACKUP_TO", \.backupLocation), ("IDENTITY", \.identityFile), ("NOTIFY", \.notifyURL),
            ("HEARTBEAT", \.heartbeatURL), ("RECOVERY_FILE", \.recoveryFile), ("K3S_TOKEN", \.k3sToken),
            ("INVITATION", \.invitation), ("BACKUP_MOUNT", \.backupMount), ("MEANT_FOR", \.meantLocation),
            ("ELECTION_TIMERS", \.elections), ("ROLE", \.role), ("LEASES", \.leaseStorage),
        ]
    }

    package init() {}

    package init(text: String) {
        let fields = Self.fields
        for line in Settings.lines(of: text) {
            guard !line.hasPrefix("#"), let equals = line.firstIndex(of: "=") else { continue }
            let name = String(line[..<equals])
            guard let field = fields.first(where: { $0.name == name }) else { continue }
            self[keyPath: field.value] = String(line[equals...].dropFirst())
        }
    }

    /// The content of the file.
    package var text: String {
        // Newer fields are omitted while they are empty, so that the file of an earlier release needs no change.
        let written = Self.fields.filter {
            !["BACKUP_MOUNT", "MEANT_FOR", "ELECTION_TIMERS", "ROLE", "LEASES"].contains($0.name)
                || !self[keyPath: $0.value].isEmpty
        }
        return "# Written by martletctl. To change it, run `martletctl setup` with the new values.\n"
            + written.map { "\($0.name)=\(self[keyPath: $0.value])\n" }.joined()
    }

    /// The part of a token that encrypts k3s' data. The long form `K10HASH::server:SECRET` also names k3s' CA.
    package static func secret(ofK3sToken text: String) -> String {
        let token = text.split(whereSeparator: \.isNewline).first ?? ""

        guard token.hasPrefix("K10") else { return String(token) }
        let parts = token.split(separator: ":", maxSplits: 3, omittingEmptySubsequences: false)
        return String(parts.count == 4 ? parts[3] : token)
    }
}
