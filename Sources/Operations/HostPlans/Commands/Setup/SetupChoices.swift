import MartletPrimitives

/// The arguments of `setup`. Nil keeps what the host has.
package struct SetupRequest: Equatable, Sendable {
    package var backupLocation: String?
    /// An empty URL turns notifications off.
    package var notifyURL: String?
    package var heartbeatURL: String?
    package var name: String?
    package var address: String?
    /// The name of an `Elections.Choice`.
    package var electionTimers: String?
    /// The name of a `LeaseStorage`.
    package var leases: String?
    /// The new addresses of other members, each as NAME=ADDRESS.
    package var movedMembers: [String] = []
    /// The recovery file that `--key` names.
    package var key: RecoveryFile?
    /// The file from which `key` was read.
    package var keyPath: String?
    /// The token that k3s has or will get. Like a hand-made one, it must match existing data.
    package var k3sToken: String?
    /// True to replace the store's data by k3s' own (`--afresh`), and false for the opposite (`--no-afresh`).
    package var startsAfresh: Bool?
    /// True if this host keeps its k3s settings where they differ from the cluster's.
    package var keepsK3sSettings = false
    /// True if other hosts are to join.
    package var isGrowing = false
    /// The UID that the plan of `join` or `restore` has named.
    var clusterUID: String?

    package init() {}

    var testMessage: [Step] {
        let notify = notifyURL ?? ""
        let heartbeat = heartbeatURL ?? ""
        return notify.isEmpty && heartbeat.isEmpty ? [] : [.sendTestMessage(notifyURL: notify, heartbeatURL: heartbeat)]
    }
}

/// The secrets of a host after `setup`. No key and no token of the host is dropped.
struct Secrets {
    private(set) var file = RecoveryFile()
    /// The public keys for new backups.
    private(set) var recipients: [String]

    /// - Parameter inherited: What `join`, `restore` or `--key` has brought.
    init(
        _ request: SetupRequest, inherited: RecoveryFile?, situation: HostSituation, on host: HostFacts
    ) throws(PlanRefusal) {
        let known = [inherited, host.recoveryFile(.identity), host.recoveryFile(.recovery)].compactMap { $0 }
        let keys = known.flatMap(\.keys).distinct
        let named =
            inherited?.settings[Settings.recipients] ?? host.settings[Settings.recipients]
            ?? host.store?.contents?.recipient
        recipients = Settings.recipients(in: named)
        file.keys = keys.isEmpty ? [host.freshKey] : keys
        if recipients.isEmpty { recipients = [file.keys[0].recipient] }
        guard file.keys.map(\.recipient).contains(where: recipients.contains) else {
            throw PlanRefusal(
                "the backups are encrypted for a key that this host lacks, and that key stays in use. Give its file, "
                    + "or the recovery file of another member, with --key FILE")
        }

        let given = try Self.secret(ofGivenToken: request.k3sToken)
        let token = Self.token(given: given, inherited: inherited, situation: situation, on: host)
        try host.checkHandMadeToken(against: token)
        guard given == nil || given == token else {
            throw PlanRefusal(
                "the given k3s token differs from this cluster's, and k3s would not start with it. Give the token "
                    + "from k3s' settings or from \(host.layout.k3sServer)/token, or none")
        }
        file.k3sToken = token
        file.earlierK3sTokens = known.flatMap(\.k3sTokens).distinct.filter { $0 != token }

        func url(_ given: String?, _ inherited: String?, _ own: String?) -> String {
            given ?? [inherited, own].compactMap { $0 }.first { !$0.isEmpty } ?? ""
        }
        file.notifyURL = url(request.notifyURL, inherited?.notifyURL, host.record?.notifyURL)
        file.heartbeatURL = url(request.heartbeatURL, inherited?.heartbeatURL, host.record?.heartbeatURL)
    }

    private static func secret(ofGivenToken text: String?) throws(PlanRefusal) -> String? {
        guard let text else { return nil }

        let secret = HostRecord.secret(ofK3sToken: text).trimmed
        guard !secret.isEmpty, text.split(whereSeparator: \.isNewline).count == 1 else {
            throw PlanRefusal("the k3s token must be one line, and not empty")
        }
        return secret
    }

    /// Returns the token that k3s should use. It is empty if the store's data needs a token that this host does not
    /// know.
    private static func token(
        given: String?, inherited: RecoveryFile?, situation: HostSituation, on host: HostFacts
    ) -> String {
        let handMade = host.k3s.handMadeSecret ?? given
        let recorded = host.record?.k3sToken

        // The candidates are in order of preference.
        let candidates: [String?]
        switch situation {
        case .onSQLite, .onEtcd: candidates = [host.k3s.token, handMade]
        case .empty: candidates = [handMade, host.freshToken]
        case .joined, .restored:
            // Until the store has k3s' data, the user's own token wins.
            let contents = host.store?.contents
            candidates = [
                contents?.fittingK3sTokens.first, contents?.hasK3sData == false ? handMade : nil, inherited?.k3sToken,
                handMade,
            ]
        case .settled, .interrupted, .reinstalled:
            let mayHaveData = host.store?.contents.map { $0.hasK3sData || $0.hasKubernetesData } ?? (host.store != nil)
            // After a rotation on another server, the token in k3s' directory no longer decrypts the data.
            candidates = [
                host.store?.contents?.fittingK3sTokens.first,
                mayHaveData ? nil : handMade,
                host.hasK3sOwnData ? nil : host.k3s.token,
                recorded,
                inherited?.k3sToken,
                handMade,
                host.store?.contents == nil ? host.k3s.token : nil,
                mayHaveData ? nil : host.freshToken,
            ]
        }
        return candidates.compactMap { $0 }.first { !$0.isEmpty } ?? ""
    }
}

extension Settings {
    /// The public keys in a value of the setting `recipients`.
    static func recipients(in value: String?) -> [String] {
        (value ?? "").split { $0 == "," || $0.isWhitespace }.map { $0.lowercased() }
    }
}
