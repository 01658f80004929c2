import MartletPrimitives

/// Saves the flags of an unfinished command, so that the command that finishes it does what the user asked for.
///
/// Format of `HostFile.request`: comments `# flag: NAME=value`, and then the recovery file of `--key`. Only root can
/// read it, because URLs can contain passwords. Consents such as `--afresh` and `--yes` are never saved.
extension SetupRequest {
    private static let linePrefix = "# flag: "

    private static var savedFields: [(name: String, value: WritableKeyPath<SetupRequest, String?>)] {
        [
            ("BACKUP_TO", \.backupLocation), ("NOTIFY", \.notifyURL), ("HEARTBEAT", \.heartbeatURL), ("NAME", \.name),
            ("ADDRESS", \.address), ("ELECTION_TIMERS", \.electionTimers), ("LEASES", \.leases),
        ]
    }

    /// Reads the saved flags. The request is empty unless a command on this host has yet to apply them.
    package init(savedOn host: HostFacts) {
        self.init()
        let state = host.state
        let isPending = !state.progress.isSettled || state.holder == .formerEtcdPeers
        guard let text = host.files[.request], isPending else { return }

        let lines = text.split(whereSeparator: \.isNewline).filter { $0.hasPrefix(Self.linePrefix) }
        let flags = Settings(text: lines.map { $0.dropFirst(Self.linePrefix.count) }.joined(separator: "\n"))
        for field in Self.savedFields { self[keyPath: field.value] = flags.values[field.name] }
        keepsK3sSettings = flags["KEEP"] != nil
        key = host.recoveryFile(.request).flatMap { $0.keys.isEmpty ? nil : $0 }

        // The power cut that has interrupted the command may also have given the host another address.
        if let address, !MemberURL.isLoopback(address), !host.mayHave(address) { self.address = nil }
    }

    /// The content of `HostFile.request`; nil if there is nothing to save.
    var savedText: String? {
        var flags = Settings(keepsK3sSettings ? ["KEEP": "1"] : [:])
        for field in Self.savedFields { flags[field.name] = self[keyPath: field.value] }
        let text = flags.text.split(separator: "\n").map { Self.linePrefix + $0 + "\n" }.joined() + (key?.text ?? "")
        return text.isEmpty ? nil : text
    }

    /// Takes from an earlier request the flags that this one lacks.
    func completed(by earlier: SetupRequest) -> SetupRequest {
        var request = self
        for field in Self.savedFields {
            request[keyPath: field.value] = self[keyPath: field.value] ?? earlier[keyPath: field.value]
        }
        request.key = key ?? earlier.key
        request.keepsK3sSettings = keepsK3sSettings || earlier.keepsK3sSettings
        return request
    }

    /// Returns the flags, quoted for a shell, without consents such as `--afresh`.
    ///
    /// - Parameter showsURLs: False unless the user has just typed them.
    func flags(showsURLs: Bool) -> [String] {
        func shown(_ url: String?) -> String? { url.map { showsURLs || $0.isEmpty ? $0 : "URL" } }
        let options: [(flag: String, value: String?)] = [
            ("--backup-to", backupLocation), ("--notify", shown(notifyURL)), ("--heartbeat", shown(heartbeatURL)),
            ("--name", name), ("--address", address), ("--key", key.map { _ in keyPath ?? "FILE" }),
            ("--election-timers", electionTimers), ("--leases", leases),
        ]
        let words: [String] = options.flatMap { option in option.value.map { [option.flag, $0] } ?? [] }
        return (words + (keepsK3sSettings ? ["--keep-k3s-settings"] : [])).map(shellWord)
    }

    /// The command that repeats this request, for the terminal on which the user has typed it.
    var command: String { (["martletctl", "setup"] + flags(showsURLs: true)).joined(separator: " ") }
}

extension HostPlan {
    /// Adds the steps that save the flags before the first marker, replacing those of an earlier command, and that
    /// remove them once they are in effect.
    mutating func save(_ request: SetupRequest, on host: HostFacts) {
        let finalMarkers: [Step] = [.mark(nil), .mark(.trying)]
        var fileExists = host.files[.request] != nil
        if let first = steps.firstIndex(where: \.isMark), !finalMarkers.contains(steps[first]) {
            let text = request.savedText
            steps.insert(contentsOf: text.map { host.writing(.request, $0) } ?? host.removing([.request]), at: first)
            fileExists = text != nil
        }

        if fileExists, let end = steps.firstIndex(where: finalMarkers.contains) {
            steps.insert(.remove(.request), at: end)
        }
    }
}

extension Step {
    fileprivate var isMark: Bool { if case .mark = self { true } else { false } }
}
