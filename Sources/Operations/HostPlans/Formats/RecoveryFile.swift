import MartletPrimitives

/// All that a new machine needs besides the backups.
///
/// Format: an identity file of the tool age, with all other fields in comments of the form `# NAME: value`. So `age -d
/// -i` and `--identity` accept it too. A reader skips names that it does not know.
package struct RecoveryFile: Equatable, Sendable {
    /// A key of age.
    package struct Key: Equatable, Sendable {
        package let secret: String
        package let recipient: String

        package init(secret: String, recipient: String) {
            self.secret = secret
            self.recipient = recipient
        }
    }

    package var keys: [Key] = []
    /// The secret of k3s' token; empty if it is unknown.
    package var k3sToken = ""
    /// The tokens that k3s had before, which older backups may need.
    package var earlierK3sTokens: [String] = []
    /// The settings of k3s that all servers need.
    package var k3sSettings: [String: String] = [:]
    package var notifyURL = ""
    package var heartbeatURL = ""
    /// The settings that all members share.
    package var settings = Settings()
    /// The contents of the files that the settings name, by their paths.
    package var attachments: [String: String] = [:]
    /// Set by a restore whose cluster is to grow again.
    var hadOtherMembers = false
    /// Set by a restore that puts the backups on the host's own disk: the location for which they were meant.
    var meantLocation = ""
    /// Set by a restore: the entries of `SharedSettings` that the restored data depends on, and that k3s lacks.
    var dataSettings: [String: String] = [:]
    /// Set by a restore: the keys to delete from the restored data before k3s starts.
    var droppedKeys: [String] = []
    /// The saved server settings for a new server. Only `join` and `restore` set this field.
    package var server: ServerRecord?
    /// The election timers for a new server. Only `join` and `restore` set this field.
    package var elections: Elections?

    package init() {}

    /// - Parameter keys: The keys in the text, which the caller has parsed.
    package init(text: String, keys: [Key]) {
        self.keys = keys
        for line in text.split(whereSeparator: \.isNewline) {
            let parts = line.split(separator: " ", maxSplits: 2)
            guard parts.count == 3, parts[0] == "#" else { continue }

            let value = parts[2].trimmed
            switch parts[1] {
            case "k3s-token:": k3sToken = value
            case "earlier-k3s-token:": earlierK3sTokens.append(value)
            case "k3s-setting:":
                let name = String(value.prefix { $0 != "=" })
                if K3sFacts.sharedNames.contains(name) {
                    k3sSettings[name] = String(value.dropFirst(name.count + 1))
                }
            case "data-setting:":
                let fields = value.split(separator: " ", maxSplits: 1).map { String($0) }
                if fields.count == 2, SharedSettings.dataKeys.contains(fields[0]) {
                    dataSettings[fields[0]] = fields[1]
                }
            case "dropped-key:": droppedKeys.append(value)
            case "notify:": notifyURL = value
            case "heartbeat:": heartbeatURL = value
            case "other-members:": hadOtherMembers = true
            case "meant-for:": meantLocation = value
            case "elections:": elections = Elections(text: value)
            case "server:":
                server = Base64.standard.decode(value.utf8).map {
                    ServerRecord(text: String(decoding: $0, as: UTF8.self))
                }
            case "setting:": settings = settings.overridden(by: Settings(text: value).shared)
            case "file:":
                let fields = value.split(separator: " ", maxSplits: 1)
                guard fields.count == 2, let bytes = Base64.standard.decode(fields[0].utf8) else { continue }
                attachments[String(fields[1])] = String(decoding: bytes, as: UTF8.self)
            default: continue
            }
        }
    }

    /// The attachments that the settings name. Only these are written to a host, whatever other paths the file lists.
    package var namedAttachments: [String: String] {
        attachments.filter { file in Settings.attachments.contains { settings[$0] == file.key } }
    }

    /// Returns true if a copy of the other file is no longer enough to find and decrypt the backups.
    func outdates(_ other: RecoveryFile) -> Bool {
        func access(_ file: RecoveryFile) -> [String: String] {
            file.settings.values.filter {
                $0.key == Settings.location || $0.key.hasPrefix("ETCD_BACKUP_S3_") || $0.key.hasPrefix("AWS_")
            }
        }

        let hasNewKey = !keys.allSatisfy(other.keys.contains)
        return hasNewKey || access(self) != access(other) || namedAttachments != other.namedAttachments
    }

    package var k3sTokens: [String] { ([k3sToken] + earlierK3sTokens).filter { !$0.isEmpty } }

    package var text: String {
        var fields: [(name: String, value: String)] = [("k3s-token", k3sToken)]
        fields += earlierK3sTokens.map { ("earlier-k3s-token", $0) }
        fields += k3sSettings.sorted { $0.key < $1.key }.map { ("k3s-setting", "\($0)=\($1)") }
        fields += dataSettings.sorted { $0.key < $1.key }.map { ("data-setting", "\($0) \($1)") }
        fields += droppedKeys.filter { !$0.contains(where: \.isWhitespace) }.map { ("dropped-key", $0) }
        fields += [("notify", notifyURL), ("heartbeat", heartbeatURL), ("other-members", hadOtherMembers ? "yes" : "")]
        fields += [("meant-for", meantLocation), ("elections", elections?.text ?? "")]
        fields += settings.text.split(separator: "\n").map { ("setting", String($0)) }

        for (path, text) in attachments.sorted(by: { $0.key < $1.key }) {
            fields.append(("file", String(decoding: Base64.standard.encode(text.utf8), as: UTF8.self) + " " + path))
        }
        if let server {
            fields.append(("server", String(decoding: Base64.standard.encode(server.text.utf8), as: UTF8.self)))
        }

        let head = "# Martlet's recovery file. On a new machine, run `martletctl restore LOCATION --key THIS-FILE`.\n"
        let comments: [String] = fields.filter { !$0.value.isEmpty }.map { "# \($0.name): \($0.value)\n" }
        let secrets: [String] = keys.map { $0.secret + "\n" }
        return head + comments.joined() + secrets.joined()
    }
}

extension Array where Element: Equatable {
    /// The first occurrence of each element.
    package var distinct: [Element] { reduce([]) { $0.contains($1) ? $0 : $0 + [$1] } }
}
