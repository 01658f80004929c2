import Diagnosis
package import Host
import HostPlans

/// The rules for the outcome of `setup`, `invite`, `join`, `restore` and `leave`. They need no member that answers.
package struct HostVisit {
    private let own: OwnHost

    package init(_ own: OwnHost) { self.own = own }

    package func run(_ verdict: inout Verdict) {
        // While a command runs, the host is as its plan has said.
        guard !HostLock.isTaken else {
            return verdict.skip(
                ["unfinished", "k3s-down", "restore-blocked", "address-lost", "backup-edited"],
                "this host, which a command is changing")
        }
        if let unfinished = Self.unfinished(own.state.progress) {
            // These follow from it, and their remedies would lead elsewhere.
            let effects = ["unreachable", "endpoint-unreachable"] + HostChecks.rules + VolatileVisit.rules
            verdict.findings.removeAll { effects.contains($0.rule) }
            verdict.coverage.skippedRules.formUnion(effects)
            return verdict.findings.insert(unfinished, at: 0)
        }
        guard own.record != nil else { return }
        let host: HostFindings? = try? HostLook.files(root: own.root)
        if let finding = host.flatMap(Self.editedBackups) { verdict.add([finding]) }
        if let finding = host.flatMap({ Self.lostAddress(of: $0, isServing: verdict.coverage.isWhole) }) {
            // It is the cause of the others, whose remedies would lead elsewhere.
            verdict.findings.insert(
                finding, at: verdict.coverage.isWhole ? verdict.findings.count { $0.severity == .critical } : 0)
        }
        let isWanted = own.k3s != nil && ServiceSettings.isEnabled(Unit.k3s.rawValue, root: own.root)
        if isWanted, verdict.coverage.isWhole, (try? UnitState(.k3s))?.isFailing(now: LedgerFiles.now) == true {
            verdict.add([Self.k3sDown])
        }
        if let obstacle { verdict.add([obstacle]) }
    }

    private static func unfinished(_ progress: HostState.Progress) -> Finding? {
        guard let work = progress.unfinishedWork else { return nil }
        return Finding(
            progress == .untried ? .warning : .critical, "unfinished", "\(work.title) has not ended.",
            why: progress == .untried
                ? "Nothing shows that a restore would work."
                : "k3s may be stopped, or may not come back after a reboot.",
            remedy: "This finishes it, or says what is in the way:", command: work.command)
    }

    static func lostAddress(of host: HostFindings, isServing: Bool) -> Finding? {
        guard let old = host.lostAddress else { return nil }
        let new = host.addresses.first ?? ""
        let ofAll =
            " If the other hosts have new addresses too, run it on each, and on one of them add --moved NAME=ADDRESS,... "
            + "with the names and new addresses of the others."
        return Finding(
            isServing ? .warning : .critical, "address-lost",
            "This host has the new address \(new), and its member still has \(old).",
            why:
                "The other members look for it at the old address. A card that was copied from another host looks the same.",
            remedy: "The command below gives the member the new address." + (isServing ? "" : ofAll),
            command: "martletctl setup")
    }

    /// Nil while the recovery file leads to the backups that the member makes.
    static func editedBackups(of host: HostFindings) -> Finding? {
        guard host.canReadOwnBackups else {
            return Finding(
                .warning, "backup-edited", "The member's settings encrypt the backups for a key that this host lacks.",
                why: "Neither this host nor its recovery file can restore them.",
                remedy: "Take your change of \(Settings.recipients) back, or give the file of that key:",
                command: "martletctl setup --key FILE")
        }
        guard let location = host.backupLocation, let recorded = host.record?.backupLocation, location != recorded
        else {
            return nil
        }
        return Finding(
            .warning, "backup-edited",
            "The member's settings send the backups to \(location), and the recovery file names \(recorded).",
            why: "On a new machine, that file leads to old backups.",
            remedy: "This tries the new location, and writes a new recovery file:", command: "martletctl setup")
    }

    private static var k3sDown: Finding {
        Finding(
            .critical, "k3s-down", "The k3s of this host is enabled, but does not stay up.",
            why: "This host serves no Kubernetes API, and does not manage its pods.",
            remedy: "If it is meant to stay off, disable it. Otherwise this starts it, or shows why it ends:",
            command: "martletctl setup")
    }

    /// What would make `restore` refuse.
    var obstacle: Finding? {
        do {
            let host = try HostLook.files(root: own.root)
            try host.checkHandMadeSettings()
            try host.checkHandMadeToken(against: host.k3s.token ?? "")
            return nil
        } catch {
            let reason = "\(error)".split(separator: "\n").map { $0.drop { $0 == " " } }.joined(separator: " ")
            return Finding(
                .warning, "restore-blocked", "martletctl restore would refuse on this host: \(reason).",
                why:
                    "So would setup, invite and leave. On the day that you need them, you would have to mend this first.",
                remedy: "Mend it now, and check with:", command: "martletctl restore --rehearse")
        }
    }
}
