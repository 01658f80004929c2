import MartletDiagnosis
package import MartletHost
import MartletHostPlans

/// The rules for the outcome of `setup`, `invite`, `join`, `restore` and `leave`. They work even if no member responds.
package struct SetupCheck {
    private let own: OwnHost

    package init(_ own: OwnHost) { self.own = own }

    package func run(_ verdict: inout Verdict) {
        // While a command runs, stopped services and a marker are expected.
        guard !HostLock.isTaken else {
            return verdict.skip(
                [.unfinished, .k3sDown, .restoreBlocked, .addressLost, .backupEdited, .metricsPort],
                "this host, which a command is changing")
        }

        let files = Result { try HostInspector.files(root: own.root) }
        let host: HostFacts? = try? files.get()
        if let unfinished = Self.unfinished((host?.state ?? own.state).progress) {
            // These findings result from the unfinished command, and their remedies would mislead.
            let effects: [Rule] = [.unreachable, .endpointUnreachable] + HostChecks.rules + VolatileCheck.rules
            verdict.findings.removeAll { effects.contains(where: $0.isOf) }
            verdict.coverage.skippedRules.formUnion(effects)
            return verdict.findings.insert(unfinished, at: 0)
        }

        guard own.record != nil else { return }
        if let finding = host.flatMap(Self.editedBackups) { verdict.add([finding]) }
        if let finding = host.flatMap({ Self.lostAddress(of: $0, isServing: verdict.coverage.hasLeader) }) {
            // The lost address causes the other findings, whose remedies would mislead, so it comes before them.
            verdict.findings.insert(
                finding, at: verdict.coverage.hasLeader ? verdict.findings.count { $0.severity == .critical } : 0)
        }

        let isServer = own.record?.isStoreOnly != true
        let hasK3s = isServer && (host?.k3s ?? own.k3s)?.program != nil
        let isWanted = hasK3s && ServiceSettings.isEnabled(Unit.k3s.rawValue, root: own.root)
        if isWanted, verdict.coverage.hasLeader, (try? UnitState(.k3s))?.isFailing(now: LedgerFiles.now) == true {
            verdict.add([Self.k3sDown])
        }

        if let host, host.files[.metricsSocket] != nil, verdict.coverage.hasLeader {
            let isListening = (try? UnitState(.metricsSocket))?.isActive != false
            verdict.add([Self.metricsPort(of: host, isListening: isListening)].compactMap { $0 })
        }

        // A missing key has a finding of its own, with the remedy.
        if host?.canReadOwnBackups != false, isServer, let obstacle = obstacle(in: files) { verdict.add([obstacle]) }
    }

    private static func unfinished(_ progress: HostState.Progress) -> Finding? {
        guard let work = progress.unfinishedWork else { return nil }
        return Finding(
            progress == .untried ? .warning : .critical, .unfinished, "\(work.title) has not finished.",
            why: progress == .untried
                ? "Nothing shows that a restore would work."
                : "k3s may be stopped, or may not come back after a reboot.",
            remedy: "This finishes it, or says what prevents that:", command: work.command)
    }

    static func lostAddress(of host: HostFacts, isServing: Bool) -> Finding? {
        guard let old = host.lostAddress else { return nil }
        let new = host.addresses.first ?? ""
        let ofAll =
            " If the other hosts have new addresses too, run it on each, and on one of them add --moved "
            + "NAME=ADDRESS,... with the names and new addresses of the others."
        return Finding(
            isServing ? .warning : .critical, .addressLost,
            "This host has the new address \(new), and its member still has \(old).",
            why:
                "The other members look for it at the old address. A disk that was copied from another "
                + "host looks the same.",
            remedy: "The command below gives the member the new address." + (isServing ? "" : ofAll),
            command: "martletctl setup")
    }

    /// Returns a finding if the recovery file no longer leads to the backups that the member makes.
    static func editedBackups(of host: HostFacts) -> Finding? {
        guard host.canReadOwnBackups else {
            return Finding(
                .warning, .backupEdited, "The member's settings encrypt the backups for a key that this host lacks.",
                why: "Neither this host nor its recovery file can restore them.",
                remedy: "Revert your change to \(Settings.recipients), or give the file of that key:",
                command: "martletctl setup --key FILE")
        }

        guard let location = host.backupLocation, let recorded = host.record?.backupLocation, location != recorded
        else {
            return nil
        }
        return Finding(
            .warning, .backupEdited,
            "The member's settings send the backups to \(location), and the recovery file names \(recorded).",
            why: "On a new machine, that file leads to old backups.",
            remedy: "This tests the new location, and writes a new recovery file:", command: "martletctl setup")
    }

    static func metricsPort(of host: HostFacts, isListening: Bool) -> Finding? {
        let why = "k3s has etcd-expose-metrics, so a monitor may scrape that port. The store itself is not affected."
        if let old = MetricsPort.addresses(on: host).first(where: { !host.addresses.contains($0) }) {
            return Finding(
                .warning, .metricsPort, "The metrics are served at \(old), which is not an address of this host.",
                why: why, remedy: "If the address has changed permanently, this moves them:",
                command: "martletctl setup")
        }

        guard !isListening else { return nil }
        return Finding(
            .warning, .metricsPort, "Port \(MetricsPort.number) could not be opened for the metrics.", why: why,
            remedy: "Stop the process that `ss -ltnp` shows at that port, and run:",
            command: "systemctl restart \(Unit.metricsSocket.rawValue)")
    }

    /// The finding on a host that has no store and starts none.
    static func withoutStore(_ holder: HostState.Holder, hasRunK3s: Bool) -> Finding {
        let problem = "This host has no store, and does not start one at boot."
        let elsewhere = "To examine another host's store, give --endpoints."
        let joining = "run martletctl invite on a member, and the command that it prints here:"
        switch holder {
        case .formerEtcdPeers:
            return Finding(
                .critical, .unreachable, "This server has left k3s' etcd, and has not joined the store yet.",
                why: "Its k3s is off, and Kubernetes evicts its pods after about five minutes.",
                remedy: "Finish martletctl setup on the server that has stayed. Then \(joining)",
                command: "martletctl join CODE")
        case .k3s(let datastore):
            return Finding(
                .warning, .unreachable, problem,
                why: "k3s keeps its cluster in \(datastore.title), so Martlet neither serves it nor backs it up.",
                remedy: "If that is intended, nothing needs to be done. \(elsewhere) This moves k3s to Martlet:",
                command: "martletctl setup")
        default:
            // `leave` has moved the data of such a k3s aside, so a plain `setup` would refuse.
            let advice =
                hasRunK3s
                ? "martletctl setup --afresh creates an empty cluster. To join one, \(joining)"
                : "To join a cluster, run martletctl invite on a member. This sets one up:"
            return Finding(
                .critical, .unreachable, problem,
                why: "Martlet was not set up here, or the host has left its cluster. A k3s here does not use Martlet.",
                remedy: "\(elsewhere) \(advice)", command: hasRunK3s ? "martletctl join CODE" : "martletctl setup")
        }
    }

    private static var k3sDown: Finding {
        Finding(
            .critical, .k3sDown, "The k3s of this host is enabled, but does not stay up.",
            why: "This host serves no Kubernetes API, and does not manage its pods.",
            remedy: "If it is meant to stay off, disable it. Otherwise this starts it, or shows why it exits:",
            command: "martletctl setup")
    }

    /// A finding with the reason why `restore` would refuse on this host; nil if it would not.
    func obstacle(in files: Result<HostFacts, any Error>) -> Finding? {
        do {
            try HostInspector.addingDisks(to: files.get(), root: own.root).checkRestore()
            return nil
        } catch {
            let reason = "\(error)".split(separator: "\n").map { $0.drop { $0 == " " } }.joined(separator: " ")
            return Finding(
                .warning, .restoreBlocked, "martletctl restore would refuse on this host: \(reason).",
                why:
                    "So would setup, invite and leave. On the day that you need them, you would have "
                    + "to fix this first.",
                remedy: "Fix it now, and check with:", command: "martletctl restore --rehearse")
        }
    }
}
