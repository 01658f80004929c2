// The commands that set up this host. Each looks at the host (`HostLook`), gets a plan from `HostPlans`, shows it,
// asks, and carries it out (`StepRunner`).
//
// Owner thread: the command's task. Calls block.
//
// Invariant: one command runs at a time. The programs that it starts inherit its lock, so that a repetition after a
// kill does not run beside them.

import Glibc
import Host
package import HostPlans
import IOInterfaces
import Primitives
import Restore
import ToolSupport

/// One run of `setup`, `invite`, `join`, `restore` or `leave`.
package struct HostCommand {
    private static let lockPath = "/run/martlet-host.lock"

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
        guard let text = try HostFiles.read(path) else { throw CommandError.failure("\(path) does not exist") }
        let file = RecoveryFile(text: text, keys: try HostLook.keys(in: text, of: path))
        guard !file.keys.isEmpty else {
            throw CommandError.failure("\(path) has no private key: it is not a recovery file, or it is cut off")
        }
        return file
    }

    package func setup(_ request: SetupRequest) async throws {
        try lock()
        let host = try await HostLook.findings(
            folders: [request.backupLocation, request.key?.settings[Settings.location]],
            k3sTokens: request.key?.k3sTokens ?? [])
        var request = request
        do throws(Refusal) { _ = try HostPlan.setup(request, on: host) } catch {
            guard let question = error.afreshQuestion, !isAgreed, !isDryRun, let answer = Self.ask(question) else {
                throw error
            }
            request.startsAfresh = answer
        }
        try await carryOut(try HostPlan.setup(request, on: host))
    }

    package func invite(replacing name: String?, address: String?, seconds: Int64) async throws {
        try lock()
        var host = try await HostLook.findings()
        host.answering = HostNetwork.answering(host.store?.others.map(\.peerURL) ?? [])
        try await carryOut(try HostPlan.invite(replacing: name, address: address, seconds: seconds, on: host))
    }

    package func join(code: String, _ request: SetupRequest) async throws {
        let invitation = try Invitation(code: code)
        try lock()
        var host = try await HostLook.findings(folders: [invitation.settings[Settings.location]])
        host.answering = HostNetwork.answering(invitation.peerURLs)
        try await carryOut(try HostPlan.join(invitation, request, on: host))
    }

    package func restore(_ request: RestoreRequest) async throws {
        try lock()
        var host = try await HostLook.findings(folders: [request.location])
        if let plan = try HostPlan.finishRestore(request, on: host) { return try await carryOut(plan) }
        let backup = try BackupLook.findings(request, on: host)
        for path in [backup.location, host.settings[Settings.location] ?? ""] where path.hasPrefix("/") {
            host.folders[path] = BackupFolders.findings(path)
        }
        let others = (backup.members + (host.store?.others ?? [])).map(\.peerURL).filter { !host.isOwn($0) }
        host.answering = HostNetwork.answering(others)
        try await carryOut(try HostPlan.restore(request, from: backup, on: host))
    }

    /// Restores into a scratch folder, and says what is there. It needs neither systemd nor root.
    package static func rehearse(_ request: RestoreRequest) throws {
        var host = HostFindings()
        if geteuid() == 0 { try HostLook.addFiles(to: &host) }
        let backup = try BackupLook.findings(request, on: host)
        for line in backup.summary { line.print() }
        guard !backup.hasK3sData || backup.k3sToken != nil else {
            throw CommandError.failure("the store can be restored, but k3s could not use it")
        }
        Line("", "The rehearsal passed. Nothing was changed.").print()
    }

    package func leave() async throws {
        try lock()
        var host = try await HostLook.findings()
        host.answering = HostNetwork.answering(host.store?.others.map(\.peerURL) ?? [])
        try await carryOut(try HostPlan.leave(on: host))
    }

    private func lock() throws {
        guard geteuid() == 0 else { throw CommandError.failure("run this command as root") }
        guard access("/run/systemd/system", F_OK) == 0 else {
            throw CommandError.failure("this command needs systemd: see \(HostPath.manual)")
        }
        let descriptor = open(Self.lockPath, O_RDWR | O_CREAT, 0o600)
        guard descriptor >= 0 else { throw CommandError.failure("\(Self.lockPath): \(errorText(errno))") }
        guard flock(descriptor, LOCK_EX | LOCK_NB) != 0 else { return }
        Output.error("Waiting for another command that changes this host.")
        while flock(descriptor, LOCK_EX) != 0 {
            guard errno == EINTR else { throw CommandError.failure("\(Self.lockPath): \(errorText(errno))") }
        }
    }

    private func carryOut(_ plan: HostPlan) async throws {
        if !plan.summary.isEmpty {
            for line in [Line("", "The plan:")] + plan.summary { line.print() }
        }
        guard !isDryRun else {
            for text in ["The steps:"] + plan.steps.compactMap(\.text).map({ "  " + $0 }) { Line("", text).print() }
            return
        }
        if let question = plan.question, !isAgreed || plan.needsPerson {
            guard let answer = isAgreed ? nil : Self.ask(question) else {
                let remedy = plan.needsPerson ? "give --yes and --history" : "give --yes"
                throw CommandError.failure("nothing was changed: answer the question on a terminal, or \(remedy)")
            }
            guard answer else { throw CommandError.failure("nothing was changed") }
        }
        if !plan.summary.isEmpty { Line("", "").print() }
        // A terminal that goes away, as when the network changes, must not leave k3s stopped.
        signal(SIGHUP, SIG_IGN)
        unlink(HostPath.oneTimeSettings)
        do { try await StepRunner().run(plan.steps) } catch {
            guard access(HostFile.unfinished.rawValue, F_OK) == 0 else { throw error }
            throw CommandError.failure("\(error)\nThe work is unfinished. Mend that, and repeat the command.")
        }
    }

    /// Nil at the end of the input.
    private static func ask(_ question: String) -> Bool? {
        Output.progress(question + " [y/N] ")
        // Byte by byte, so that the answer to the next question stays unread.
        var line: [UInt8] = []
        var byte: UInt8 = 0
        while line.last != UInt8(ascii: "\n"), read(0, &byte, 1) == 1 { line.append(byte) }
        if line.isEmpty || isatty(0) == 0 { Output.error("") }
        return line.isEmpty ? nil : ["y", "yes"].contains(String(decoding: line, as: UTF8.self).trimmed.lowercased())
    }
}

extension Line {
    /// Unlike `Output`, this goes on if the reader has gone: a pipe to `head` must not end the work halfway.
    func print() {
        let lines: [String] = description.split(separator: "\n").map { TerminalText.line(String($0)) }
        let bytes = Array((lines.joined(separator: "\n") + "\n").utf8)
        _ = write(1, bytes, bytes.count)
    }
}
