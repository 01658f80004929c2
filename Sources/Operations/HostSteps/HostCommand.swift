// The commands that set up this host. Each inspects the host (`HostInspector`), gets a plan from `HostPlans`, shows it,
// asks for confirmation, and runs the plan (`StepRunner`).
//
// Owner thread: the command's task. Calls block.
//
// Invariants:
// - One command runs at a time (`HostLock`).
// - A command that exits with 0 leaves k3s serving the cluster that its plan has named. One that fails leaves k3s as it
//   was (`Rollback`), or leaves a marker from which `doctor` names the command that finishes it.

import Glibc
import MartletHost
package import MartletHostPlans
import MartletIOInterfaces
import MartletPrimitives
import MartletRestore
import MartletToolSupport

/// One run of `setup`, `invite`, `join`, `restore` or `leave`.
package struct HostCommand {
    private let isAgreed: Bool
    private let isDryRun: Bool

    package init(isAgreed: Bool, isDryRun: Bool) {
        self.isAgreed = isAgreed
        self.isDryRun = isDryRun
    }

    /// Reads a recovery file, or a file of `age-keygen`.
    package static func readKey(_ path: String) throws -> RecoveryFile {
        guard !path.uppercased().hasPrefix("AGE-SECRET-KEY") else {
            throw CommandError.badArguments("--key takes the name of a file, not the private key")
        }
        guard let saved = try HostFiles.read(path) else { throw CommandError.failure("\(path) does not exist") }

        // Some editors put a byte order mark first.
        let text = String(saved.unicodeScalars.drop { $0 == "\u{FEFF}" })
        let file = RecoveryFile(text: text, keys: try HostInspector.keys(in: text, of: path))
        guard !file.keys.isEmpty else {
            throw CommandError.failure("\(path) contains no private key: it is not a recovery file, or it is cut off")
        }
        return file
    }

    package func setup(_ request: SetupRequest) async throws {
        try lock()
        let host = try await HostInspector.facts(
            directories: [request.backupLocation, request.key?.settings[Settings.location]],
            key: request.key, readsStoppedStore: true)
        HostOutput.note { $0.host = host }

        // A plain `setup` finishes an interrupted `join`.
        if let join = PendingJoin(on: host), request == SetupRequest() {
            return try await self.join(try Invitation(code: join.code), join.request)
        }

        // Plan once, to see whether the user must first choose between two clusters.
        var request = request
        do throws(PlanRefusal) { _ = try HostPlan.setup(request, on: host) } catch {
            if !isDryRun { try await StepRunner(on: host).run(error.checks[...]) }
            guard let offer = error.offer, !isAgreed, !isDryRun, let isAccepted = Self.ask(offer.question) else {
                throw error
            }
            guard isAccepted else { throw CommandError.failure("nothing was changed: \(error)") }
            request.startsAfresh = offer.startsAfresh
        }

        try await execute(try HostPlan.setup(request, on: host), on: host)
    }

    package func invite(
        replacing name: String?, address: String?, seconds: Int64, electionTimers: String?, isStoreOnly: Bool
    ) async throws {
        try lock()
        var host = try await HostInspector.facts()
        host.responding = await HostNetwork.respondingMembers(host.store?.others.map(\.peerURL) ?? [])
        if isStoreOnly || name != nil { await StoreInspector.addReleases(to: &host) }
        HostOutput.note { $0.host = host }

        let plan = try HostPlan.invite(
            replacing: name, address: address, seconds: seconds, electionTimers: electionTimers,
            isStoreOnly: isStoreOnly, on: host)
        try await execute(plan, on: host)
    }

    package func join(code: String, _ request: SetupRequest) async throws {
        let invitation = try Invitation(code: code)
        try lock()
        try await join(invitation, request)
    }

    private func join(_ invitation: Invitation, _ request: SetupRequest) async throws {
        var host = try await HostInspector.facts(directories: [invitation.settings[Settings.location]])
        host.responding = HostNetwork.responding(invitation.peerURLs)
        host.membersOfInviter = await InvitingCluster.remainingMembers(of: invitation, on: host)
        try HostInspector.addFiles(of: invitation.server, to: &host)
        HostOutput.note { $0.host = host }

        try await execute(try HostPlan.join(invitation, request, on: host), on: host)
    }

    package func restore(_ request: RestoreRequest) async throws {
        try lock()
        var host = try await HostInspector.facts(directories: [request.location])
        try host.checkNotStoreOnly()

        let backup = try BackupInspector.facts(request, on: host)
        try Self.addFacts(for: backup, to: &host)
        host.responding = HostNetwork.responding(host.otherMembers(besides: backup).map(\.peerURL))

        let plan: HostPlan
        do throws(PlanRefusal) { plan = try HostPlan.restore(request, from: backup, on: host) } catch {
            Self.show(error.summary)
            throw error
        }
        try await execute(plan, on: host)
    }

    private static func addFacts(for backup: BackupFacts, to host: inout HostFacts) throws {
        try HostInspector.addFiles(of: backup.server, to: &host)
        for path in [backup.location, host.settings[Settings.location] ?? ""] where path.hasPrefix("/") {
            host.directories[path] = BackupDirectories.facts(path)
        }
    }

    /// Restores into a scratch directory, and says what is there. It needs neither systemd nor root.
    package static func rehearse(_ request: RestoreRequest) async throws {
        var host = HostFacts()
        let canRestore = geteuid() == 0 && hasSystemd
        if geteuid() == 0 { host = canRestore ? try await HostInspector.facts() : try HostInspector.files() }
        if request.location == nil { try host.checkNotStoreOnly() }

        let backup = try BackupInspector.facts(request, on: host)
        for line in backup.summary + backup.outlook { line.print() }
        let lacksToken = backup.hasK3sData && backup.k3sToken == nil
        guard !lacksToken, !backup.secrets.isMissing else {
            throw CommandError.failure("the store can be restored, but k3s could not use it")
        }

        // A host that is not set up may be used only for rehearsals, so it need not be able to restore.
        if canRestore, host.record != nil {
            // The other members may run during a rehearsal, so this is the one check of `restore` that is skipped.
            try addFacts(for: backup, to: &host)
            for line in backup.warningsAboutK3s(request, on: host) { line.print() }
            do { _ = try HostPlan.restore(request, from: backup, on: host) } catch {
                throw CommandError.failure("the backup is intact, but `martletctl restore` would refuse here: \(error)")
            }
        }

        Line("", "The rehearsal passed. Nothing was changed.").print()
    }

    package func leave(to datastore: K3sDatastore?) async throws {
        try lock()
        var host = try await HostInspector.facts(readsStoppedStore: true)
        host.responding = await HostNetwork.respondingMembers(host.store?.others.map(\.peerURL) ?? [])
        // The leader would refuse a removal that counts on a stalled member, but only after k3s has been stopped.
        let stalled: [String] = await StoreInspector.stalledMembers(among: host.responding)
        host.responding.subtract(stalled)
        try await execute(try HostPlan.leave(to: datastore, on: host), on: host)
    }

    private static var hasSystemd: Bool { HostFiles.exists("/run/systemd/system") }

    private func lock() throws {
        guard geteuid() == 0 else { throw CommandError.failure("run this command as root") }
        guard Self.hasSystemd else {
            throw CommandError.failure("this command needs systemd: see \(InstallationInspector.manual.byHand)")
        }

        // A closed pipe, as with `| head`, must not stop the command halfway.
        Output.outliveReader()
        try HostLock.take { Output.error("Waiting for another command that changes this host.") }
    }

    private func execute(_ plan: HostPlan, on host: HostFacts) async throws {
        host.installation.warning?.print()
        Self.show(plan.summary)
        HostOutput.note { $0.risks = plan.risks(on: host) }
        guard !isDryRun else {
            HostOutput.note { $0.hasChanged = plan.changesAnything(on: host) }
            let texts = plan.texts(on: host.layout)
            for text in ["The steps:"] + texts.map({ "  " + $0 }) { Line("", text).print() }
            return
        }

        if let question = plan.question, !isAgreed || plan.needsPerson {
            guard let isConfirmed = isAgreed ? nil : Self.ask(question) else {
                let remedy = plan.needsPerson ? "give --yes and --history" : "give --yes"
                throw CommandError.failure("nothing was changed: confirm the plan on a terminal, or \(remedy)")
            }
            guard isConfirmed else { throw CommandError.failure("nothing was changed") }
        }

        if !plan.summary.isEmpty { Line("", "").print() }
        try plan.checkReload()

        // A terminal that goes away, as when the network changes, must not leave k3s stopped.
        signal(SIGHUP, SIG_IGN)
        unlink(HostPath.oneTimeSettings)

        let runner = StepRunner(on: host)
        HostOutput.note { $0.hasChanged = plan.changesAnything(on: host) }
        do { try await runner.run(plan) } catch {
            let lines = ["\(error)"] + (await Self.aftermath(of: runner))
            await Self.reportNewState()
            throw CommandError.failure(lines.joined(separator: "\n"))
        }
        await Self.reportNewState()
    }

    private static func reportNewState() async {
        guard HostOutput.isJSON else { return }
        let host = try? await HostInspector.facts()
        HostOutput.note { $0.host = host }
    }

    private static func show(_ summary: [Line]) {
        guard !summary.isEmpty else { return }
        Line("", "The plan:").print()
        for line in summary { line.print() }
    }

    /// Rolls the changes back, if that is still possible. Returns the lines that describe the host's resulting state.
    private static func aftermath(of runner: StepRunner) async -> [String] {
        if runner.rollback?.isEmpty == true { HostOutput.note { $0.hasChanged = false } }

        var lines: [String] = []
        if let rollback = runner.rollback, !rollback.isEmpty {
            do {
                try await rollback.go(since: runner.beginning)
                lines.append("The host is as it was before this command.")
            } catch { lines.append("The changes to this host could not be rolled back: \(error)") }
        }

        guard let command = OwnHost().state.progress.unfinishedWork?.command else { return lines }
        return lines + ["The command did not finish. Fix the cause, and run: \(command)"]
    }

    /// Asks a yes-or-no question. Returns nil at the end of the input.
    private static func ask(_ question: String) -> Bool? {
        Output.progress(question + " [y/N] ")

        // Read byte by byte, so that the reply to the next question stays unread.
        var line: [UInt8] = []
        var byte: UInt8 = 0
        while line.last != UInt8(ascii: "\n"), read(0, &byte, 1) == 1 { line.append(byte) }

        if line.isEmpty || isatty(0) == 0 { Output.error("") }
        return line.isEmpty ? nil : ["y", "yes"].contains(String(decoding: line, as: UTF8.self).trimmed.lowercased())
    }
}
