import ArgumentParser
import MartletClient
import MartletDiagnosis
import MartletDoctor
import MartletHost
import MartletHostPlans
import MartletHostSteps
import MartletPrimitives
import MartletReports
import MartletToolSupport

struct DoctorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor", abstract: "Say what is wrong with a cluster or a data directory, and how to fix it",
        usage: "martletctl doctor [<options>]",
        discussion: """
            The command changes no data. It exits with 1 if it has a critical finding or a warning. With -w json it \
            prints the findings for scripts. Without an endpoint it examines the service martlet of this host.
            """)

    @Option(
        help: "Examine the data directory of a stopped member instead of a running cluster.", completion: .directory)
    var dataDir = ""

    @Option(help: "The stopped member's WAL directory, if it has a separate one.", completion: .directory)
    var walDir = ""

    @Option(help: "The stopped member's quota; negative for none.")
    var quotaBackendBytes: Int64 = 2 << 30

    @Option(help: ArgumentHelp("Accept the findings of these rules; may be repeated.", valueName: "rule,..."))
    var ignore: [String] = []

    @OptionGroup var notifications: NotificationOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard ["simple", "json"].contains(global.writeOut) else {
            throw CommandError.badFeature("doctor supports the output formats simple and json")
        }
        guard walDir.isEmpty || !dataDir.isEmpty else { throw CommandError.badArguments("--wal-dir needs --data-dir") }
        guard dataDir.isEmpty else { return try examineDirectory() }

        // The timer's unit asks for the work of `record-server`, because a second process would cost more than that
        // work. It uses a variable, which also reaches an `ExecStart` that the user has replaced.
        if Environment.value("MARTLET_RECORD_SERVER") == "1" {
            do {
                try await ServerUpkeep.run(isBeforeStart: false)
            } catch {
                // A failure must not prevent the checks.
                Output.error("Error: \(error)")
            }
        }

        let own = OwnHost()
        let settings = try DoctorSettings(own, isNeeded: notifications.timer || notifications.testMessage)
        let notifier = try Notifier(notifications.request, settings)
        if notifications.testMessage { return try await notifier.test() }

        let endpoints = try global.endpointList()
        let host = own.serves(endpoints) ? own : nil
        let container = OwnContainer(environment: Environment.value).flatMap {
            endpoints == [$0.access.endpoint] ? $0 : nil
        }
        let pod = OwnPod(environment: Environment.value)
        let ignored = rules(ignore + (host != nil || notifications.timer ? [settings.ignore] : []))
        let ledger = try notifier.openLedger(endpoints: endpoints)
        let isManaged = host.map { $0.record != nil || $0.state.progress != .idle } ?? (container != nil)

        var verdict: Verdict
        let check = ClusterCheck(
            global: global, host: host, container: container, pod: pod,
            scansObjects: !notifications.timer || ledger?.isScanDue != false)
        do { verdict = try await check.run() } catch let error as CommandError where notifier.isOn || isManaged {
            // If the member's disk is not mounted, the administrator's certificate is missing too. Such an error
            // becomes a finding, so that it leads to a notification.
            verdict = check.unreachable(error)
        }
        if let host { SetupCheck(host).run(&verdict) }
        pod?.adapt(&verdict)

        verdict.ignore(ignored)
        if !notifications.timer { write(verdict) }
        try await notifier.report(verdict, ignoring: ignored, to: ledger)
        if verdict.hasProblem, !notifications.timer { throw CommandError.failure("") }
    }

    private func examineDirectory() throws {
        guard !notifications.request.isGiven else {
            throw CommandError.badArguments("notifications are for a running cluster: omit --data-dir")
        }

        let check = try failingCommand {
            try DirectoryCheck(directory: dataDir, logDirectory: walDir, quotaBytes: quotaBackendBytes)
        }

        var verdict = try global.showingProgress { progress in try failingCommand { try check.run(progress.update) } }
        if OwnContainer(environment: Environment.value) != nil { verdict.adaptToContainer() }
        verdict.ignore(rules(ignore))
        write(verdict)
        if verdict.hasProblem { throw CommandError.failure("") }
    }

    private func rules(_ lists: [String]) -> Set<String> {
        Set(lists.flatMap { $0.split { $0 == "," || $0.isWhitespace } }.map { String($0) })
    }

    private func write(_ verdict: Verdict) {
        Output.write((global.writeOut == "json" ? verdict.json : Array(verdict.text.utf8)) + [0x0a])
    }
}

/// The flags for the notifications and heartbeats of `doctor`.
struct NotificationOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp("URL to notify by POST when a problem is found, and when it is resolved.", valueName: "url"))
    var notify: String?

    @Option(
        help: ArgumentHelp(
            "URL to fetch if there is no problem, for a monitor that detects missed heartbeats.", valueName: "url"))
    var heartbeat: String?

    @Option(help: "How long a problem must last, or stay resolved, before a run sends a notification.")
    var notifyAfter = GoDuration.seconds(180)

    @Option(
        help: "The directory for the notification state. Defaults to martlet-doctor in /run and /var/lib.",
        completion: .directory)
    var stateDir: String?

    @Flag(help: "Run as martlet-doctor.timer does: use this host's URLs, and print only the notifications.")
    var timer = false

    @Flag(help: "Only send a test notification and a heartbeat, to this host's URLs unless others are given.")
    var testMessage = false

    var request: NotificationRequest {
        var request = NotificationRequest()
        request.notify = notify
        request.heartbeat = heartbeat
        request.notifyAfter = notifyAfter
        request.stateDir = stateDir
        request.timer = timer
        request.testMessage = testMessage
        return request
    }
}

extension GlobalOptions: ClientOptions {
    func explainFailures(before error: CommandError) { ConnectionFailures.explain(error) }

    func usage(through client: EtcdClient) async throws -> UsageReport {
        try await UsageTable.read(client, root: "/registry/", isExact: false, seconds: 0).report
    }
}
