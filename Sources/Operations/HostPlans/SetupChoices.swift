/// The arguments of `setup`. Nil keeps what the host has.
package struct SetupRequest: Equatable, Sendable {
    package var backupLocation: String?
    /// An empty URL turns the messages off.
    package var notifyURL: String?
    package var heartbeatURL: String?
    package var name: String?
    package var address: String?
    /// `--key`.
    package var key: RecoveryFile?
    /// Whether to give up the store's data for k3s' present ones.
    package var startsAfresh: Bool?
    /// True if other hosts are to join.
    package var isGrowing = false

    package init() {}
}

/// Where the data come from.
enum DataSource: Equatable {
    case store
    case sqlite
    case nothing

    init(_ request: SetupRequest, on host: HostFindings) throws(Refusal) {
        let isAlone = host.store?.others.isEmpty ?? true
        var isJoining = false
        if case .joining = host.unfinished { isJoining = true }
        // A k3s that runs on the store has not been reinstalled. So a repeated --afresh gives nothing up.
        if request.startsAfresh == true, !host.isK3sAttached || host.store == nil || isJoining {
            guard isAlone || isJoining else {
                throw Refusal("this member has others: run `martletctl leave` before --afresh")
            }
            self = host.isK3sOnSQLite || host.unfinished == .importing ? .sqlite : .nothing
            return
        }
        switch host.unfinished {
        case .importing where host.k3s.hasSQLite: self = .sqlite
        case .emptying: self = .nothing
        case .founding where !host.isK3sOnSQLite, .joined, .restored: self = .store
        case .joining where request.key == nil || host.store?.contents == nil:
            throw Refusal(
                "a join was interrupted: repeat `martletctl join`, with a new code if need be, or give --afresh")
        case .joining: self = .store
        case .left: throw Refusal("`martletctl leave` was interrupted: repeat it first")
        default: self = try Self.choose(keepsStore: request.startsAfresh == false || !isAlone, on: host)
        }
    }

    private static func choose(keepsStore: Bool, on host: HostFindings) throws(Refusal) -> DataSource {
        guard let store = host.store else {
            guard host.record != nil || host.isK3sAttached && host.k3s.token != nil else {
                return host.isK3sOnSQLite ? .sqlite : .nothing
            }
            throw Refusal(
                "\(HostPath.data) has lost its data. Mount its disk. If that is lost, run `martletctl invite --replace "
                    + "\(host.settings[Settings.name] ?? host.hostName)` on another member, or without one `martletctl "
                    + "restore`. `martletctl setup --afresh` begins an empty cluster")
        }
        if host.isK3sAttached || keepsStore { return .store }
        let hasKeys = store.contents?.keyCount != 0
        if host.isK3sOnSQLite, !hasKeys { return .sqlite }
        // The uninstaller of k3s takes Martlet's files in /etc/rancher with it.
        let wasAttached = store.contents?.hasK3sData ?? (host.record?.k3sToken.isEmpty == false)
        guard host.isK3sOnSQLite || wasAttached else { return .store }
        let situation =
            host.isK3sOnSQLite
            ? "k3s has a cluster in SQLite, as after a reinstall, and the store has other data"
            : "k3s was removed, and the store still has its cluster"
        var refusal = Refusal(
            "\(situation). --afresh sets the store's data aside, and --no-afresh gives them to k3s")
        refusal.afreshQuestion = "\(situation). Start afresh, and set the store's data aside?"
        throw refusal
    }
}

/// The secrets of a host after `setup`. No key and no token of the host is dropped.
struct Secrets {
    private(set) var file = RecoveryFile()
    /// The public keys for new backups.
    private(set) var recipients: [String]

    /// - Parameter inherited: What `join`, `restore` or `--key` has brought.
    init(
        _ request: SetupRequest, inherited: RecoveryFile?, source: DataSource, on host: HostFindings
    ) throws(Refusal) {
        let known = [inherited, host.recoveryFile(.identity), host.recoveryFile(.recovery)].compactMap { $0 }
        let keys = known.flatMap(\.keys).distinct
        let named =
            inherited?.settings[Settings.recipients] ?? host.settings[Settings.recipients]
            ?? host.store?.contents?.recipient
        recipients = (named ?? "").split { $0 == "," || $0.isWhitespace }.map { $0.lowercased() }
        file.keys = keys.isEmpty ? [host.freshKey] : keys
        if recipients.isEmpty { recipients = [file.keys[0].recipient] }
        guard file.keys.map(\.recipient).contains(where: recipients.contains) else {
            throw Refusal(
                "the backups are encrypted for a key that this host lacks, and that key stays. Give its file, or the "
                    + "recovery file of another member, with --key FILE")
        }
        let token = Self.token(inherited: inherited, source: source, on: host)
        try host.checkHandMadeToken(against: token)
        file.k3sToken = token
        file.earlierK3sTokens = known.flatMap(\.k3sTokens).distinct.filter { $0 != token }
        var own = host.files[.k3sShared] == nil || source == .nothing ? [:] : host.recoveryFile(.identity)?.k3sSettings
        if case .joined = host.unfinished { own = nil }
        file.k3sSettings = (own ?? [:]).merging(inherited?.k3sSettings ?? [:]) { $1 }
            .merging(host.k3s.sharedSettings) { $1 }
        func url(_ given: String?, _ inherited: String?, _ own: String?) -> String {
            given ?? [inherited, own].compactMap { $0 }.first { !$0.isEmpty } ?? ""
        }
        file.notifyURL = url(request.notifyURL, inherited?.notifyURL, host.record?.notifyURL)
        file.heartbeatURL = url(request.heartbeatURL, inherited?.heartbeatURL, host.record?.heartbeatURL)
    }

    /// Empty if the store's data have a token that nobody here knows.
    private static func token(inherited: RecoveryFile?, source: DataSource, on host: HostFindings) -> String {
        let handMade = host.k3s.handMadeToken.map { HostRecord.secret(ofK3sToken: $0.value) }
        let recorded = host.record?.k3sToken
        let candidates: [String?]
        switch source {
        case .sqlite: candidates = [host.k3s.token, handMade]
        case .nothing: candidates = [handMade, host.freshToken]
        case .store where host.unfinished?.hasInheritance == true: candidates = [inherited?.k3sToken, handMade]
        case .store:
            let mayHaveData = host.store?.contents.map { $0.hasK3sData || $0.hasKubernetesData } ?? (host.store != nil)
            // After a rotation on another server, the token in k3s' folder no longer fits.
            candidates = [
                host.store?.contents?.fittingK3sTokens.first, host.isK3sOnSQLite ? nil : host.k3s.token,
                mayHaveData ? nil : handMade, recorded, inherited?.k3sToken,
                handMade, host.store?.contents == nil ? host.k3s.token : nil, mayHaveData ? nil : host.freshToken,
            ]
        }
        return candidates.compactMap { $0 }.first { !$0.isEmpty } ?? ""
    }
}
