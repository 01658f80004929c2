import MartletClient
import MartletDiagnosis
import MartletEtcdAPI
import MartletHost
import MartletHostPlans
import MartletPrimitives

/// The rules for the servers' records: a restore must find k3s' token, and all servers must share some settings.
struct ServerCheck {
    static let rules: [Rule] = [
        .recoveryFileStale, .electionTimers, .k3sSettingsChanged, .k3sSettingsDiffer, .serverRecordIncomplete,
        .k3sVersionsDiffer, .k3sTokenStale,
    ]

    let host: HostFacts
    /// The authentic records of the present members.
    var records: [ServerRecord] = []
    /// False if the store has k3s data that no saved token decrypts.
    var hasSavedToken = true
    /// True if the token of k3s' next start on this host does not decrypt that data.
    var isOwnTokenStale = false

    mutating func read(through client: EtcdClient) async throws {
        let stored = try await ServerRecords.read(through: client, with: host.allKeys)
        let members = try await client.memberList().members.map { ServerRecords.key(of: $0.id) }
        records = stored.filter { members.contains($0.key) }.compactMap(\.record)

        guard try await client.count(prefix: "/bootstrap/") > 0 else { return }
        hasSavedToken = false
        for token in stored.flatMap({ $0.record?.tokens ?? [] }) + (host.recoveryFile(.identity)?.k3sTokens ?? []) {
            if try await client.entry(StoreInspector.bootstrapKey(of: token)) != nil { hasSavedToken = true }
        }

        if let token = host.k3s.handMadeSecret ?? host.k3s.token {
            isOwnTokenStale = try await client.entry(StoreInspector.bootstrapKey(of: token)) == nil
        }
    }

    var findings: [Finding] { [token, staleToken, change, timers, contradiction, versions, gap].compactMap { $0 } }

    private var token: Finding? {
        guard !hasSavedToken else { return nil }
        return Finding(
            .critical, .recoveryFileStale, "Neither the backups nor the recovery file contains the token of k3s' data.",
            why: "On a new machine, k3s cannot read a restored store without that token.",
            remedy: "Save it from a server whose k3s runs. After a rotation, that is the one on which you rotated:",
            command: "martletctl setup")
    }

    /// Without a saved token, `setup` has none to give to k3s, and the rule above names the first step.
    private var staleToken: Finding? {
        guard isOwnTokenStale, hasSavedToken, host.k3s.program != nil, host.isK3sAttached else { return nil }

        var remedy = "This gives k3s the current token, and restarts it:"
        if let setting = host.k3s.handMadeToken {
            remedy = "Update or remove the setting \(setting.name) in \(setting.origin), and run:"
        }
        return Finding(
            .warning, .k3sTokenStale, "The token of this server's k3s does not decrypt the cluster's data.",
            why: "That happens after a rotation. A running k3s continues, but it will fail at its next start.",
            remedy: remedy, command: "martletctl setup")
    }

    /// Kubernetes' version skew policy lets the API servers of a cluster differ by one minor version.
    private var versions: Finding? {
        let known = records.filter { !$0.release.isEmpty }.sorted { $0.name < $1.name }
        guard known.map(\.release).distinct.count > 1 else { return nil }

        var severity = Finding.Severity.note
        var why = "That is normal only during an upgrade. The newer k3s may write data that the older one cannot read."
        let minors = known.compactMap(\.minorVersion)
        if let oldest = minors.min(), let newest = minors.max(), newest - oldest > 1 {
            severity = .warning
            why = "Kubernetes does not support API servers that are more than one minor version apart."
        }

        let list = known.map { "\($0.name) has \($0.release)" }.joined(separator: ", ")
        return Finding(
            severity, .k3sVersionsDiffer, "The servers' versions of k3s differ: \(list).", why: why,
            remedy: "Upgrade the older servers, one minor version at a time. To go back instead, follow "
                + "\"Upgrade k3s\" in the manual. On each server, this shows the installed version:",
            command: "k3s --version")
    }

    /// This rule reads k3s' current settings, so it also fires before k3s restarts, and if k3s fails to start.
    private var change: Finding? {
        guard host.k3s.program != nil, host.isK3sAttached,
            let own = records.first(where: { $0.name == host.memberName })
        else { return nil }

        let current = SharedSettings(host.k3s.recordedSettings)
        let oldValues = own.oldValues(lackedBy: current)
        guard !oldValues.isEmpty else { return nil }

        let changes = current.describeChanges(from: oldValues).joined(separator: "; ")
        let lostEncryption = oldValues.keys.contains(where: SharedSettings.encryptionKeys.contains)
        let harm =
            lostEncryption
            ? "k3s cannot read the Secrets that it has encrypted."
            : "The existing Services, Nodes and pods still use the old network."
        return Finding(
            lostEncryption ? .critical : .warning, .k3sSettingsChanged,
            "Settings of k3s that its data depends on have changed: \(changes).",
            why: harm + " k3s' installer drops every flag that you do not give it again.",
            remedy: "Set the old values again, preferably in \(host.k3s.settingsFile), and restart k3s. Only if the "
                + "change is deliberate, accept it:",
            command: "martletctl accept-k3s-settings")
    }

    /// This rule compares the saved server settings, so it is quiet until k3s has run on this server and on another.
    private var timers: Finding? {
        let others: [ServerRecord] = records.filter { $0.name != host.memberName }
        guard host.isK3sAttached, !others.isEmpty, let own = records.first(where: { $0.name == host.memberName }) else {
            return nil
        }

        let plan = ElectionPlan(
            host.record?.electionTimers, beside: others.map(\.name), records: [own] + others, on: host)
        let choice: Elections.Choice = plan.choice ?? others.compactMap(\.elections.choice).first ?? .patient
        let command: String = "martletctl setup --election-timers \(choice.rawValue)"

        // Each server would otherwise advise its own choice.
        if let chosen = plan.choice, let other = others.first(where: { ![nil, chosen].contains($0.elections.choice) }) {
            return Finding(
                .warning, .electionTimers,
                "This server has the election timers `\(chosen.rawValue)`, and \(other.name) has the other set.",
                why: "A change is unfinished. A server with Kubernetes' timers exits when its disk stalls.",
                remedy: "Choose patient or kubernetes as TIMERS. Run this on each server, one at a time, until none "
                    + "changes anything:",
                command: "martletctl setup --election-timers TIMERS")
        }

        guard plan.presentRivals.isEmpty else {
            let rivals: String = plan.presentRivals.joined(separator: " and ")
            return Finding(
                .warning, .electionTimers, "The election timers of this server and of \(rivals) are incompatible.",
                why: "With k3s before 1.27, a controller can have two leaders while a server is slow.",
                remedy: "Give all servers the same leader-elect arguments, or remove yours, and run this on each:",
                command: command)
        }

        guard plan.isReached, plan.dissenters.isEmpty else {
            return Finding(
                .warning, .electionTimers, "The change of the election timers is unfinished.",
                why: "A server may still exit when its disk stalls, or may not use the timers that you have set.",
                remedy: "Run this on each server, one at a time, until none changes anything:", command: command)
        }

        guard plan.choice == nil, !plan.isLeftToUser else { return nil }
        return Finding(
            .note, .electionTimers, "The servers have Kubernetes' own election timers.",
            why:
                "k3s exits when its disk stalls for about 10 s, and the elections cause most writes of an idle cluster.",
            remedy: "Patient timers avoid both, but requests to the pods of a dead server then fail for about two "
                + "minutes instead of 75 s. To keep the current timers and dismiss this note, choose kubernetes "
                + "instead. Run this on each server, one at a time:",
            command: command)
    }

    private var contradiction: Finding? {
        guard host.k3s.program != nil else { return nil }
        let handMade = host.k3s.handMadeShared
        let inherited = host.k3s.inheritedShared
        let overridden = handMade.contradictions(with: inherited).filter { inherited.entries[$0] != nil }
        var problems = overridden.map { handMade.difference($0, from: inherited, "in martlet-shared.yaml") }

        let own = SharedSettings(host.k3s.recordedSettings)
        for record in records where record.name != host.memberName {
            let keys = (own.contradictions(with: record.shared) + record.shared.contradictions(with: own)).distinct
            problems += keys.map { own.difference($0, from: record.shared, "on \(record.name)") }
            let files = records.first { $0.name == host.memberName }?.files ?? []
            for file in record.files where file.role == .policy {
                guard files.contains(where: { $0.path == file.path && $0.checksum != file.checksum }) else { continue }
                problems.append("\(file.path) is not the same here and on \(record.name)")
            }
        }

        guard !problems.isEmpty else { return nil }
        return Finding(
            .warning, .k3sSettingsDiffer, "Settings of k3s contradict each other: \(problems.joined(separator: "; ")).",
            why: "Servers that differ give out addresses of other networks, remove each other's components, or cannot "
                + "read each other's Secrets.",
            remedy:
                "Give every server the same values, in one place each, and restart k3s. They are in its unit, and in "
                + "the files that this lists:",
            command: "ls -R /etc/rancher/k3s")
    }

    private var gap: Finding? {
        guard let paths = records.first(where: { $0.name == host.memberName })?.leftOut, !paths.isEmpty else {
            return nil
        }
        return Finding(
            .note, .serverRecordIncomplete, "The backups lack these files of k3s: \(paths.joined(separator: ", ")).",
            why:
                "They are binaries, cannot be read, or do not fit into \(Wording.bytes(ServerRecord.filesBytesMax)) "
                + "together with the other files.",
            remedy: "Keep a copy with the recovery file. This shows what a new machine would get:",
            command: "martletctl restore --rehearse")
    }
}
