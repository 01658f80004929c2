import MartletPrimitives

/// The code that `invite` prints and `join` takes.
///
/// The code contains no long-lived secret. The cluster's secrets are in the store under `storeKey`, encrypted with
/// `secret` and attached to a lease. The new member receives them with the data, over the connection that the join
/// token pins, and deletes the key.
///
/// The code of a store-only member has no `secret`, so 0.6.0 refuses it.
///
/// Format: the join token, a dot, then in Base64 for URLs lines of `Settings` and their CRC-32C in hexadecimal.
/// `suffix` follows if 0.6.0 must refuse the code, because it would not set the election timers that the cluster needs.
package struct Invitation: Equatable, Sendable {
    private static let suffix: String = ".timers"

    package var token = ""
    package var id = ""
    package var isStoreOnly: Bool = false
    /// The timers of the inviting server.
    package var elections: Elections = Elections()
    /// The 32-byte key that decrypts the cluster's secrets; empty for a store-only member.
    package var secret: [UInt8] = []
    /// The time at which the code expires, in seconds since 1970.
    package var expiry: Int64 = 0
    /// The names of the voters, except one that the new member replaces.
    package var names: [String] = []
    package var peerURLs: [String] = []
    /// True if the inviting host has its backups on another disk than its store.
    package var hasBackupsElsewhere = false
    /// The shared settings. Empty with a bucket, whose settings may be secret.
    package var settings = Settings()
    /// The Kubernetes cluster in the store; nil in a code of 0.5.0.
    package var cluster: ClusterFacts?
    /// The outline of the inviting server's saved k3s settings; nil if k3s has not run yet.
    package var server: ServerRecord?
    /// See `hint(of:)`; nil while the store has no data of k3s.
    package var tokenHint: String?

    package init() {}

    package init(code: String) throws(PlanRefusal) {
        let code = code.filter { !$0.isWhitespace }
        let parts = code.dropLast(code.hasSuffix(Self.suffix) ? Self.suffix.count : 0).split(separator: ".")
        guard parts.count == 3, let bytes = Base64.url.decode(parts[2].utf8), bytes.count > 8 else {
            throw PlanRefusal(
                "this is not a join code from `martletctl invite`, or only a part of one: copy the whole line")
        }

        token = "\(parts[0]).\(parts[1])"
        let text = String(decoding: bytes.dropLast(8), as: UTF8.self)
        let fields = Settings(text: text)
        guard bytes.suffix(8).elementsEqual(Self.checksum(token + text).utf8), let id = fields["i"],
            let secret = Base64.url.decode((fields["s"] ?? "").utf8), secret.count == (fields["o"] == nil ? 32 : 0),
            let expiry = fields["e"].flatMap({ Int64($0) })
        else { throw PlanRefusal("the join code is cut off or mistyped: copy the whole line") }

        self.id = id
        self.secret = secret
        self.expiry = expiry
        names = (fields["n"] ?? "").split(separator: ",").map { String($0) }
        peerURLs = (fields["p"] ?? "").split(separator: ",").map { String($0) }
        hasBackupsElsewhere = fields["b"] != nil
        settings = fields.shared
        isStoreOnly = fields["o"] != nil
        elections = fields["g"].flatMap { Elections(text: $0) } ?? Elections()
        tokenHint = fields["t"]
        server = fields["r"].map { ServerRecord(text: Self.replacing([",": " ", ";": "\n"], in: $0)) }
        cluster = fields["k"].flatMap { Int64($0) }.map {
            ClusterFacts(uid: fields["u"], createdSeconds: fields["c"].flatMap { Int64($0) }, keyCount: $0)
        }
    }

    /// Returns a 16-bit checksum of a k3s token, which detects a wrong token without revealing the right one.
    package static func hint(of token: String) -> String { String(checksum(token).prefix(4)) }

    package var storeKey: String { "/martlet/invitations/" + id }

    package var code: String {
        var fields = settings
        fields["i"] = id
        if isStoreOnly {
            fields["o"] = "1"
        } else {
            fields["s"] = Self.encode(secret)
        }
        fields["g"] = elections.text.isEmpty ? nil : elections.text
        fields["e"] = "\(expiry)"
        fields["n"] = names.joined(separator: ",")
        fields["p"] = peerURLs.joined(separator: ",")
        fields["b"] = hasBackupsElsewhere ? "1" : nil
        fields["t"] = tokenHint
        fields["r"] = server.map { Self.replacing([" ": ",", "\n": ";"], in: $0.text) }
        fields["u"] = cluster?.uid
        fields["c"] = cluster?.createdSeconds.map { "\($0)" }
        fields["k"] = cluster.map { "\($0.keyCount)" }

        let needsTimers: Bool =
            elections.endangersOldServers && Elections.respectsHolder(server?.release ?? "") == false
        return token + "." + Self.encode(Array((fields.text + Self.checksum(token + fields.text)).utf8))
            + (needsTimers ? Self.suffix : "")
    }

    /// Replaces the separators of a server record, so that it fits into one unquoted field, or restores them.
    private static func replacing(_ separators: [Character: Character], in text: String) -> String {
        String(text.map { separators[$0] ?? $0 })
    }

    private static func encode(_ bytes: [UInt8]) -> String { String(decoding: Base64.url.encode(bytes), as: UTF8.self) }

    private static func checksum(_ text: String) -> String {
        Array(text.utf8).withUnsafeBytes { CRC32C.checksum($0) }.hex(width: 8)
    }
}

/// The arguments of a `join`, by which `setup` finishes it. It is the content of `HostFile.invitation`.
package struct PendingJoin {
    package let code: String
    package private(set) var request = SetupRequest()

    init(code: String, _ request: SetupRequest) {
        self.code = code
        self.request = request
    }

    /// Nil unless the host is in a join whose arguments it knows.
    package init?(on host: HostFacts) {
        let fields = Settings(text: host.files[.invitation] ?? "")
        guard host.state.progress.isJoining, let code = fields["CODE"] else { return nil }
        self.code = code
        request.name = fields["NAME"]
        request.address = fields["ADDRESS"].flatMap { host.mayHave($0) ? $0 : nil }
        request.keepsK3sSettings = fields["KEEP"] != nil
    }

    var text: String {
        let keep = request.keepsK3sSettings ? "1" : ""
        return Settings(["CODE": code, "NAME": request.name ?? "", "ADDRESS": request.address ?? "", "KEEP": keep]).text
    }
}
