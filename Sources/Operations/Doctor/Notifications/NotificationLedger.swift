import MartletDiagnosis
import MartletPrimitives
import MartletToolSupport

/// Decides from successive verdicts which notifications are due. It does no I/O.
///
/// A finding is announced when it has lasted for `patience`, and is resolved when it has been absent for as long. So a
/// restart or an election causes no notification, and a finding that comes and goes causes one. Times are seconds on
/// the monotonic clock of one boot, because the wall clock may be wrong, and may jump.
struct NotificationLedger: Report, Equatable {
    /// These rules cause no notification. A slow disk triggers them, and only a new disk resolves them.
    static let quietRules: Set<Rule> = [.slowDisk, .frequentElections]
    private static let outboxMessagesMax = 100
    /// ntfy turns a longer notification into an attachment.
    private static let messageBytesMax = 3900
    private static let scanIntervalSeconds = 3600.0

    /// The findings of one rule about one member.
    struct Entry: Report, Equatable {
        var rule = ""
        /// See `Finding.member`.
        var member = ""
        var firstSeen = 0.0
        var lastSeen = 0.0
        /// The problem in the last notification; empty before the first.
        var announced = ""
        var isCritical = false

        mutating func list(_ field: inout ReportFields) {
            field("rule", &rule)
            field("member", &member)
            field("firstSeen", &firstSeen)
            field("lastSeen", &lastSeen)
            field("announced", &announced)
            field("isCritical", &isCritical)
        }
    }

    /// The boot to which the times belong.
    var boot = ""
    var entries: [Entry] = []
    /// The notifications that are not sent yet, oldest first.
    var outbox: [String] = []
    var lastScan: Double?

    mutating func list(_ field: inout ReportFields) {
        field("boot", &boot)
        field("entries", &entries)
        field("outbox", &outbox)
        field("lastScan", &lastScan)
    }

    static func needsNotification(_ finding: Finding) -> Bool {
        finding.severity != .note && !quietRules.contains(where: finding.isOf)
    }

    /// The part that must outlive a reboot. It changes only with a notification.
    var lasting: NotificationLedger {
        let announced = entries.filter { !$0.announced.isEmpty }.map {
            Entry(rule: $0.rule, member: $0.member, announced: $0.announced, isCritical: $0.isCritical)
        }
        return NotificationLedger(entries: announced, outbox: outbox)
    }

    /// Drops the times of another boot.
    mutating func enter(boot: String, now: Double) {
        guard self.boot != boot else { return }
        self = lasting
        self.boot = boot
        for index in entries.indices { entries[index].lastSeen = now }
    }

    /// Reading all objects is the only costly check, so the timer does it once an hour while it finds nothing.
    func isScanDue(now: Double) -> Bool {
        entries.contains { $0.rule == ObjectCheck.rule.rawValue }
            || now - (lastScan ?? -.infinity) >= Self.scanIntervalSeconds
    }

    /// Puts the notifications that are due into the outbox, and returns them.
    mutating func note(
        _ verdict: Verdict, ignoring ignored: Set<String>, host: String, now: Double, patience: Double
    ) -> [String] {
        let coverage = verdict.coverage
        if coverage.hasLeader, !coverage.skippedRules.contains(ObjectCheck.rule) { lastScan = now }

        let findings = verdict.findings.filter(Self.needsNotification)
        entries.removeAll { ignored.contains($0.rule) }
        for finding in findings {
            if entries.contains(where: { $0.rule == finding.rule && $0.member == finding.member }) { continue }
            entries.append(Entry(rule: finding.rule, member: finding.member, firstSeen: now))
        }

        var messages: [String] = []
        var kept: [Entry] = []
        for var entry in entries {
            let present = findings.filter { $0.rule == entry.rule && $0.member == entry.member }
            if let worst = present.first {
                entry.lastSeen = now
                let isCritical = worst.severity == .critical
                // Successive runs can meet different short stalls, which the rule `repeated-stalls` reports once.
                let isBrief = (worst.ageSeconds ?? .infinity) < patience
                let hasLasted = entry.announced.isEmpty && now - entry.firstSeen >= patience && !isBrief
                let hasWorsened = !entry.announced.isEmpty && isCritical && !entry.isCritical
                if hasLasted || hasWorsened {
                    entry.announced = Self.sanitized(worst.problem)
                    entry.isCritical = isCritical
                    let lines = present.flatMap { [$0.headline] + $0.details } + ["Rule: \(entry.rule)"]
                    messages.append(Self.message(lines, from: host))
                }
            } else if !entry.announced.isEmpty, !coverage.covers(entry) {
                // The rule could not be checked, so the problem may still exist.
                entry.lastSeen = now
            } else if now - entry.lastSeen >= patience {
                if !entry.announced.isEmpty { messages.append(Self.message(["ENDED: " + entry.announced], from: host)) }
                continue
            }
            kept.append(entry)
        }

        entries = kept
        outbox = Array((outbox + messages).suffix(Self.outboxMessagesMax))
        return messages
    }

    private static func message(_ lines: [String], from host: String) -> String {
        var text = "Martlet on \(host): " + lines.map(sanitized).joined(separator: "\n")
        while text.utf8.count > messageBytesMax { text.removeLast() }
        return text
    }

    /// Escapes control characters, and removes the user and the password from each URL.
    private static func sanitized(_ line: String) -> String {
        let words = TerminalText.line(line).split(separator: " ", omittingEmptySubsequences: false)
        return words.map { word -> String in
            guard let at = word.lastIndex(of: "@"),
                let start = word[..<at].indices.first(where: { word[$0...].hasPrefix("://") })
            else { return String(word) }
            return "\(word[..<start])://\(word[at...].dropFirst())"
        }.joined(separator: " ")
    }
}

extension Verdict.Coverage {
    /// True if the verdict would have the entry's finding if that were still there.
    fileprivate func covers(_ entry: NotificationLedger.Entry) -> Bool {
        hasLeader && !skippedRules.contains { $0.rawValue == entry.rule } && !silentNames.contains(entry.member)
    }
}
