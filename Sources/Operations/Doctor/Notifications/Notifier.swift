import MartletDiagnosis
import MartletHost
package import MartletPrimitives
package import MartletToolSupport

/// The flags of `doctor` that control notifications.
package struct NotificationRequest {
    package var notify: String?
    package var heartbeat: String?
    package var notifyAfter = GoDuration.seconds(180)
    package var stateDir: String?
    package var timer = false
    package var testMessage = false

    package init() {}

    package var isGiven: Bool { notify != nil || heartbeat != nil || timer || testMessage }
}

/// Sends the notifications that a `NotificationLedger` asks for, and the heartbeat.
package struct Notifier {
    private let options: NotificationRequest
    private let notify: Receiver?
    private let heartbeat: Receiver?

    package var isOn: Bool { options.isGiven }

    package init(_ options: NotificationRequest, _ settings: DoctorSettings) throws(CommandError) {
        guard options.notifyAfter.nanoseconds >= 0 else { throw .badArguments("--notify-after must not be negative") }

        let namesURL = options.notify != nil || options.heartbeat != nil
        let testsOwnURLs = options.testMessage && !namesURL
        let usesSettings = options.timer || testsOwnURLs
        func receiver(_ given: String?, _ setting: String, _ flag: String) throws(CommandError) -> Receiver? {
            guard let url = given ?? (usesSettings && !setting.isEmpty ? setting : nil) else { return nil }
            return try Receiver(url, flag: flag, isTestOfTimer: testsOwnURLs)
        }

        self.options = options
        notify = try receiver(options.notify, settings.notify, "--notify")
        heartbeat = try receiver(options.heartbeat, settings.heartbeat, "--heartbeat")
    }

    package func test() async throws(CommandError) {
        guard notify != nil || heartbeat != nil else {
            throw .badArguments("this host has no URL for notifications: give --notify or --heartbeat")
        }

        if let notify {
            try await notify.postTest()
            Output.write(text: "Sent a test notification.\n")
        }
        if let heartbeat {
            try await heartbeat.fetch()
            Output.write(text: "Sent a heartbeat.\n")
        }
    }

    /// Returns nil if this run makes no notifications.
    package func openLedger(endpoints: [String]) throws(CommandError) -> LedgerFiles? {
        guard notify != nil || options.timer else { return nil }
        return try LedgerFiles(
            directory: options.stateDir, subject: ([notify?.url ?? ""] + endpoints).joined(separator: " "))
    }

    /// Sends the notifications that are due, and the heartbeat if all is well. If one receiver fails, the other is
    /// still tried.
    package func report(_ verdict: Verdict, ignoring ignored: Set<String>, to files: LedgerFiles?)
        async throws(CommandError)
    {
        var failure: CommandError?
        do throws(CommandError) {
            if let files { try await sendMessages(verdict, ignored, files) }
        } catch { failure = error }

        if !verdict.findings.contains(where: NotificationLedger.needsNotification) {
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
            verdict, ignoring: ignored, host: HostNetwork.fullHostName, now: LedgerFiles.now,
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
                try await notify.post(
                    message + (lateCount > 0 ? "\nThis notification is late: it could not be sent earlier." : ""))
            } catch { throw CommandError(error.code, error.message + ". The next run tries again") }
            lateCount -= 1
            files.ledger.outbox.removeFirst()
            try files.save()
        }
    }
}
