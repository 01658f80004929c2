import MartletDiagnosis
import MartletPrimitives
import MartletToolSupport
import Testing

@testable import MartletDoctor

/// Which messages a series of verdicts causes. The runs are two minutes apart.
@Suite struct NotificationLedgerTests {
    private struct Timer {
        var ledger = NotificationLedger()
        var now = 1000.0
        var ignored: Set<String> = []

        /// Returns the first lines of the new messages.
        mutating func run(_ findings: Finding..., change: (inout Verdict.Coverage) -> Void = { _ in }) -> [String] {
            var verdict = Verdict(findings: findings)
            verdict.coverage = Verdict.Coverage(hasLeader: true)
            change(&verdict.coverage)

            now += 120
            return ledger.note(verdict, ignoring: ignored, host: "h", now: now, patience: 180).map {
                String($0.dropFirst("Martlet on h: ".count).prefix { $0 != "\n" })
            }
        }

        mutating func announce(_ finding: Finding) -> [String] { run(finding) + run(finding) + run(finding) }
    }

    private static func finding(
        _ problem: String, rule: Rule = .diskSpace, _ severity: Finding.Severity = .warning,
        of member: String = "pi1"
    ) -> Finding {
        Finding(severity, rule, problem, why: "It hurts.", remedy: "Run:", command: "mend", member: member)
    }

    private let low = Self.finding("The disk of pi1 has only 400 MB free.")

    @Test("a finding has one message when it begins, whatever its numbers do, and one when it ends")
    func beginsAndEnds() {
        var timer = Timer()
        #expect(timer.run(low) + timer.run(low) == [])
        #expect(timer.run(low) == ["WARNING: " + low.problem])
        #expect(timer.ledger.outbox.first?.hasSuffix("\nIt hurts.\nRun:\n$ mend\nRule: disk-space") == true)

        #expect(timer.announce(Self.finding("The disk of pi1 has only 300 MB free.")) == [])

        // One run without the finding does not end it, but two in a row do.
        #expect(timer.run() + timer.run(low) + timer.run() == [])
        #expect(timer.run() == ["ENDED: " + low.problem])
        #expect(timer.ledger.entries.isEmpty)
        #expect(timer.ledger.outbox.count == 2)
    }

    @Test("repeated stalls cause one message even if each run meets one, and a stall that lasts causes another")
    func repeatedStalls() {
        var timer = Timer()
        let repeated = Self.finding("It has stalled twice.", rule: .repeatedStalls)
        var stall = Self.finding("It does not respond.", rule: .diskStalled, .critical)

        stall.ageSeconds = 9
        var messages: [String] = []
        for _ in 0..<10 { messages += timer.run(stall, repeated) }
        for _ in 0..<10 { messages += timer.run(repeated) }
        #expect(messages == ["WARNING: " + repeated.problem])

        messages = []
        for age in [9.0, 129, 249] {
            stall.ageSeconds = age
            messages += timer.run(stall, repeated)
        }
        #expect(messages == ["CRITICAL: " + stall.problem])
    }

    @Test("a restart, a slow card, elections and notes cause no message, and nothing for the disk")
    func quiet() {
        var timer = Timer()
        let down = Self.finding("pi2 does not respond.", rule: .memberDown, .critical)
        #expect(timer.run(down) + timer.run(down) + timer.run() + timer.run() + timer.run(down) == [])

        for rule in NotificationLedger.quietRules { #expect(timer.announce(Self.finding("Slow.", rule: rule)) == []) }
        #expect(timer.announce(Self.finding("Noted.", .note)) == [])

        #expect(timer.ledger.lasting == NotificationLedger())
    }

    @Test("another member and a higher severity are news, but a lower severity is not")
    func news() {
        var timer = Timer()
        _ = timer.announce(low)

        let other = Self.finding("The disk of pi2 has only 1 MB free.", of: "pi2")
        #expect(timer.run(low, other) + timer.run(low, other) + timer.run(low, other) == ["WARNING: " + other.problem])

        let full = Self.finding("The disk of pi1 is full.", .critical)
        #expect(timer.run(full, other) == ["CRITICAL: " + full.problem])
        #expect(timer.run(low, other) + timer.run(full, other) == [])
    }

    @Test("a finding that cannot be seen has not ended", arguments: 0..<3)
    func unseen(reason: Int) {
        var timer = Timer()
        _ = timer.announce(low)

        for _ in 0..<5 {
            let messages = timer.run { coverage in
                coverage.hasLeader = reason != 0
                coverage.silentNames = reason == 1 ? ["pi1"] : []
                coverage.skippedRules = reason == 2 ? [.diskSpace] : []
            }
            #expect(messages == [])
        }

        #expect(timer.run() + timer.run() == ["ENDED: " + low.problem])
    }

    @Test("a reboot neither repeats a message nor loses its end, and an ignored finding has no end")
    func reboot() throws {
        var timer = Timer()
        _ = timer.announce(low)

        // The reboot keeps only what was saved, and the clock starts again.
        timer.ledger = try NotificationLedger(json: timer.ledger.lasting.json)
        timer.now = 5
        timer.ledger.enter(boot: "second", now: timer.now)
        var ignoring = timer

        #expect(timer.announce(low) == [])
        #expect(timer.ledger.outbox.count == 1)
        #expect(timer.run() + timer.run() == ["ENDED: " + low.problem])

        ignoring.ignored = ["disk-space"]
        #expect(ignoring.run() + ignoring.run() + ignoring.run() == [])
    }

    @Test("the objects are read once an hour, and in every run while one is broken")
    func scans() {
        var timer = Timer()
        #expect(timer.ledger.isScanDue(now: timer.now))

        _ = timer.run()
        #expect(!timer.ledger.isScanDue(now: timer.now + 3599))
        #expect(timer.ledger.isScanDue(now: timer.now + 3600))

        _ = timer.run(Self.finding("Broken.", rule: ObjectCheck.rule))
        #expect(timer.ledger.isScanDue(now: timer.now))
    }

    @Test("a message has no password and no control character, and fits into ntfy")
    func harmless() {
        var timer = Timer()
        let messages = timer.announce(
            Self.finding("(https://me:p@ss@host/x) \u{1b}" + String(repeating: "é", count: 9000)))

        #expect(messages.first?.hasPrefix("WARNING: (https://host/x) ") == true)
        for message in timer.ledger.outbox {
            #expect(message.utf8.count < 4000)
            #expect(!message.contains("\u{1b}"))
        }
    }

    @Test(arguments: [
        "", "ntfy.example/secret", "ftp://h/secret", "https:///secret", "http://h:x/secret", "http://h/a secret",
    ])
    func aBadURLIsRefusedWithoutRepeatingIt(url: String) {
        let error = #expect(throws: CommandError.self) { try Receiver(url, flag: "--notify") }
        #expect(error?.message.contains("secret") == false)
    }
}
