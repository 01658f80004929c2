import ArgumentParser
import Diagnosis
import Glibc
import Primitives
import ToolSupport

/// The flags with which `doctor` tells somebody of its findings.
struct CallOptions: ParsableArguments {
    @Option(help: ArgumentHelp("POST a text to this URL when a finding begins, and when it ends.", valueName: "url"))
    var notify: String?

    @Option(help: ArgumentHelp("Fetch this URL if all is well, for a monitor that notices silence.", valueName: "url"))
    var heartbeat: String?

    @Option(help: "A finding begins or ends when a run confirms that after this time.")
    var notifyAfter = GoDuration.seconds(180)

    @Option(
        help: "The folder that remembers the messages; martlet-doctor in /run and /var/lib unless given.",
        completion: .directory)
    var stateDir: String?

    @Flag(help: "Run as martlet-doctor.timer does: use this host's URLs, and print only the messages.")
    var timer = false

    @Flag(help: "Only send a test message and a heartbeat, to this host's URLs unless others are given.")
    var testMessage = false

    var isGiven: Bool { notify != nil || heartbeat != nil || timer || testMessage }
}

/// Sends the messages that a `CallLedger` asks for, and the heartbeat.
struct Caller {
    private let options: CallOptions
    private let notify: Receiver?
    private let heartbeat: Receiver?

    var isOn: Bool { options.isGiven }

    init(_ options: CallOptions, _ settings: DoctorSettings) throws(CommandError) {
        guard options.notifyAfter.nanoseconds >= 0 else { throw .badArguments("--notify-after must not be negative") }
        let namesURL = options.notify != nil || options.heartbeat != nil
        let usesSettings = options.timer || options.testMessage && !namesURL
        func receiver(_ given: String?, _ setting: String, _ flag: String) throws(CommandError) -> Receiver? {
            guard let url = given ?? (usesSettings && !setting.isEmpty ? setting : nil) else { return nil }
            return try Receiver(url, flag: flag)
        }
        self.options = options
        notify = try receiver(options.notify, settings.notify, "--notify")
        heartbeat = try receiver(options.heartbeat, settings.heartbeat, "--heartbeat")
    }

    func test() async throws(CommandError) {
        guard notify != nil || heartbeat != nil else {
            throw .badArguments("this host has no URL for messages: give --notify or --heartbeat")
        }
        if let notify {
            try await notify.post("Martlet on \(Self.hostName): This is a test. Findings will arrive here.")
            Output.write(text: "Sent a test message.\n")
        }
        if let heartbeat {
            try await heartbeat.fetch()
            Output.write(text: "Sent a heartbeat.\n")
        }
    }

    /// Returns nil if this run makes no messages.
    func openLedger(endpoints: [String]) throws(CommandError) -> LedgerFiles? {
        guard notify != nil || options.timer else { return nil }
        return try LedgerFiles(
            folder: options.stateDir, subject: ([notify?.url ?? ""] + endpoints).joined(separator: " "))
    }

    /// A receiver that fails does not keep the other from being called.
    func report(_ verdict: Verdict, ignoring ignored: Set<String>, to files: LedgerFiles?) async throws(CommandError) {
        var failure: CommandError?
        do throws(CommandError) {
            if let files { try await sendMessages(verdict, ignored, files) }
        } catch { failure = error }
        if !verdict.findings.contains(where: CallLedger.calls) {
            do throws(CommandError) { try await heartbeat?.fetch() } catch {
                if let failure { Output.error("Error: \(failure)") }
                throw error
            }
        }
        if let failure { throw failure }
    }

    private func sendMessages(
        _ verdict: Verdict, _ ignored: Set<String>, _ files: LedgerFiles
    ) async throws(CommandError) {
        var lateCount = files.ledger.outbox.count
        let messages = files.ledger.note(
            verdict, ignoring: ignored, host: Self.hostName, now: LedgerFiles.now,
            patience: options.notifyAfter.seconds)
        if options.timer {
            for message in messages { Output.error(message) }
        } else if files.ledger.entries.contains(where: { $0.announced.isEmpty }) {
            Output.error("A new finding is sent if a run after \(options.notifyAfter) still has it (--notify-after).")
        }
        if notify == nil { files.ledger.outbox = [] }
        try files.save()
        while let notify, let message = files.ledger.outbox.first {
            do throws(CommandError) {
                try await notify.post(message + (lateCount > 0 ? "\nThis message is late: it could not be sent." : ""))
            } catch { throw CommandError(error.code, error.message + ". The next run tries again") }
            lateCount -= 1
            files.ledger.outbox.removeFirst()
            try files.save()
        }
    }

    private static var hostName: String {
        var name = [CChar](repeating: 0, count: 256)
        gethostname(&name, name.count - 1)
        return String(decoding: name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
