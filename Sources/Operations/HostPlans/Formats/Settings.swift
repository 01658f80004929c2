import MartletPrimitives

/// Variables, in the format of systemd's `EnvironmentFile`.
package struct Settings: Equatable, Sendable {
    package static let location = "ETCD_BACKUP_TO"
    package static let recipients = "ETCD_BACKUP_RECIPIENT"
    package static let logDirectory = "ETCD_WAL_DIR"
    static let name = "ETCD_NAME"
    static let peerURL = "ETCD_INITIAL_ADVERTISE_PEER_URLS"
    /// The setting that makes a member the third voter for two servers. Its value is the address where they reach it.
    static let storeOnly: String = "ETCD_STORE_ONLY"
    /// The setting that says where to reach members whose recorded peer URLs are out of date.
    static let movedMembers = "ETCD_MOVED_MEMBERS"
    static let urls = ["ETCD_LISTEN_CLIENT_URLS", "ETCD_ADVERTISE_CLIENT_URLS", "ETCD_LISTEN_PEER_URLS", peerURL]
    /// The settings that martletctl passes for a single start. The user's own files must not set them.
    static let oneTime = ["ETCD_CLUSTER_INIT", "ETCD_JOIN", "ETCD_FORCE_NEW_CLUSTER"]
    /// The settings whose files a new host needs too.
    package static let attachments = ["ETCD_BACKUP_S3_CREDENTIALS_FILE", "ETCD_BACKUP_S3_CA_FILE"]
    /// With these timers, a disk that stalls for two seconds causes no election. Every host sets them by itself.
    static let clusterTimers = ["ETCD_HEARTBEAT_INTERVAL": "250", "ETCD_ELECTION_TIMEOUT": "2500"]
    private static let sharedPrefixes = [
        "ETCD_BACKUP_", "AWS_", "ETCD_QUOTA_BACKEND_BYTES", "ETCD_MAX_REQUEST_BYTES", "ETCD_AUTO_COMPACTION_",
        "ETCD_HEARTBEAT_INTERVAL", "ETCD_ELECTION_TIMEOUT",
    ]

    package var values: [String: String]

    package init(_ values: [String: String] = [:]) { self.values = values }

    /// Reads an environment file. Quotes count only at the beginning of a value. Source: systemd.exec(5).
    package init(text: String) {
        values = [:]
        for (name, value) in Self.assignments(in: text) {
            let isQuoted = value.starts(withByte: "\"") || value.starts(withByte: "'")
            values[name] = isQuoted ? Self.words(value[...]).joined() : Self.withoutBackslashes(value)
        }
    }

    /// The value of a variable. An empty value reads as nil.
    package subscript(name: String) -> String? {
        get { values[name].flatMap { $0.isEmpty ? nil : $0 } }
        set { values[name] = newValue }
    }

    package var text: String {
        values.sorted { $0.key < $1.key }.map { "\($0.key)=\(environmentValue($0.value))\n" }.joined()
    }

    /// The settings that should be the same on all members. Timers with the values of `clusterTimers` are left out,
    /// because every host sets those by itself.
    package var shared: Settings {
        Settings(
            values.filter {
                Self.sharedPrefixes.contains(where: $0.key.hasPrefix) && Self.clusterTimers[$0.key] != $0.value
            })
    }

    package var hasBucket: Bool { self[Self.location]?.hasPrefix("s3://") == true }

    /// Sets the backups' location. On the store's own disk, snapshots are rare, so that they do not wear it.
    mutating func moveBackups(to location: String) {
        let onStoreDisk = Settings(["ETCD_BACKUP_INTERVAL": "6h", "ETCD_BACKUP_KEEP": "4"])
        if self[Self.location] == HostPath.localBackups { values = values.filter { onStoreDisk[$0.key] != $0.value } }
        if location == HostPath.localBackups { self = onStoreDisk.overridden(by: self) }
        self[Self.location] = location
    }

    package func overridden(by other: Settings) -> Settings { Settings(values.merging(other.values) { $1 }) }

    /// The assignments of a unit or an environment file, with their values as they are written. A backslash at the end
    /// of a line continues it, unless it is escaped. Source: systemd.syntax(7).
    ///
    /// - Parameter prefixes: The beginnings of the names that are wanted.
    package static func assignments(in text: String, prefixes: [String] = [""]) -> [(name: String, value: String)] {
        var lines: [String] = []
        var continues = false
        for written in Self.lines(of: text) where !written.starts(withByte: "#") {
            let line = written.trimmed
            if line.starts(withByte: "#") || line.starts(withByte: ";") { continue }
            let start = continues ? lines.removeLast() + " " : ""
            continues = !line.unicodeScalars.reversed().prefix { $0 == "\\" }.count.isMultiple(of: 2)
            lines.append(start + line)
            if continues { lines[lines.count - 1].unicodeScalars.removeLast() }
        }

        return lines.compactMap { line in
            guard prefixes.contains(where: line.trimmed.hasPrefix), let name = name(inLine: line[...]) else {
                return nil
            }
            return (name, line.split(atByte: "=", maxSplits: 1, omittingEmptySubsequences: false)[1].trimmed)
        }
    }

    /// All lines, including empty ones. This module is not optimised, and `split` would take several times as long.
    package static func lines(of text: String) -> [String] {
        var lines: [String] = []
        var line = ""
        for character in text {
            // No accent combines with these.
            if character == "\n" || character == "\r" || character == "\r\n" {
                lines.append(line)
                line = ""
            } else {
                line.append(character)
            }
        }
        return lines + [line]
    }

    private static func withoutBackslashes(_ text: String) -> String {
        guard text.utf8.contains(UInt8(ascii: "\\")) else { return text }

        var isEscaped = false
        let kept: String.UnicodeScalarView = text.unicodeScalars.filter {
            isEscaped = !isEscaped && $0 == "\\"
            return !isEscaped
        }
        return String(kept)
    }

    /// The name that a line sets; nil for a comment.
    package static func name(inLine line: Substring) -> String? {
        guard let equals = line.unicodeScalars.firstIndex(of: "=") else { return nil }
        let name = line[..<equals].trimmed
        return !name.isEmpty && name.allSatisfy { $0.isLetter || $0.isNumber || $0 == "_" } ? name : nil
    }

    /// Splits a text at whitespace, and removes quotes and backslashes as a shell does.
    package static func words(_ text: Substring) -> [String] {
        var words: [String] = []
        var word = ""
        var quote: Unicode.Scalar?
        var isEscaped = false
        for character in text.unicodeScalars {
            if isEscaped {
                word.unicodeScalars.append(character)
                isEscaped = false
            } else if character == "\\", quote != "'" {
                isEscaped = true
            } else if character == quote {
                quote = nil
            } else if quote == nil, character == "\"" || character == "'" {
                quote = character
            } else if quote == nil, character.isASCII, character.properties.isWhitespace {
                if !word.isEmpty { words.append(word) }
                word = ""
            } else {
                word.unicodeScalars.append(character)
            }
        }

        return word.isEmpty ? words : words + [word]
    }
}

/// The URLs of a member.
package enum MemberURL {
    /// The host of the first URL in a list; nil for a socket.
    package static func host(of urls: String) -> String? {
        let parts = urls.prefix { $0 != "," }.split(atByte: "/")
        guard parts.count > 1, parts[0].hasPrefix("http") else { return nil }
        if parts[1].hasPrefix("[") { return String(parts[1].dropFirst().prefix { $0 != "]" }) }
        return String(parts[1].prefix { $0 != ":" })
    }

    /// The port of a peer URL.
    static func port(of url: String) -> Int { url.split(separator: ":").last.flatMap { Int($0) } ?? 2380 }

    /// The client URL of a member that martletctl has added. Its port is the one below the peer port.
    package static func client(ofPeer url: String) -> String? {
        host(of: url).map { make($0, port: port(of: url) - 1) }
    }

    package static func make(_ host: String, port: Int) -> String {
        host.contains(":") ? "https://[\(host)]:\(port)" : "https://\(host):\(port)"
    }

    static func isLoopback(_ host: String) -> Bool { host == "localhost" || host == "::1" || host.hasPrefix("127.") }

    static func isNumeric(_ host: String) -> Bool { host.contains(":") || host.allSatisfy { $0.isNumber || $0 == "." } }
}
