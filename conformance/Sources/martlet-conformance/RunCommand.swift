import ArgumentParser
import Dispatch
import FoundationEssentials
import Glibc
import MartletClient
import MartletConformance
import MartletSystemIO
import MartletTransportSecurity
import Synchronization

/// `martlet-conformance run`, which is also the default command.
struct RunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "run", abstract: "Runs the cases.")

    @Option(help: ArgumentHelp("The server's or cluster's endpoints, separated by commas.", valueName: "url,..."))
    var endpoints: String?
    @Option(help: ArgumentHelp("CA certificates that may sign the server's, PEM.", valueName: "file"))
    var cacert: String?
    @Option(help: ArgumentHelp("The client's certificate, PEM.", valueName: "file"))
    var cert: String?
    @Option(help: ArgumentHelp("The client's key, PEM.", valueName: "file"))
    var key: String?
    @Option(help: "A shell command for a server with etcd's flags: starts private servers for cases that need one.")
    var serverCommand: String?
    @Option(help: "Members of a cluster that --server-command starts in place of --endpoints.")
    var members = 1
    @Flag(help: "The endpoints serve nothing else: run cases on them that disturb other users, if the store is empty.")
    var exclusive = false
    @Option(help: "How to write the report: table, json, junit or markdown.")
    var format = "table"
    @Option(help: ArgumentHelp("Writes the report there; otherwise to the standard output.", valueName: "file"))
    var report: String?
    @Option(help: ArgumentHelp("Known deviations (YAML).", valueName: "file"))
    var deviations: String?
    @Option(help: "The name of the server's entry in the --deviations file.")
    var server: String?
    @Option(help: ArgumentHelp("Waits at least this long for each response or event.", valueName: "seconds"))
    var timeout = 60
    @Option(help: ArgumentHelp("Chooses the random requests of the model check.", valueName: "number"))
    var seed = ModelOptions().seed
    @Option(help: ArgumentHelp("How long the model check sends random requests.", valueName: "seconds"))
    var duration = ModelOptions().duration.components.seconds
    @Option(
        help: ArgumentHelp(
            "A shell command that kills the store at --endpoints, starts it in the background, and exits. "
                + "The model check runs it under load.", valueName: "command"))
    var restartCommand: String?
    @Flag(help: "The model check also demands the previous values of a watch's first events, which etcd can lose.")
    var strictWatches = false
    @Flag(help: "Stop at the first failure of a required case.")
    var failFast = false
    @Flag(help: "No progress display.")
    var quiet = false
    @OptionGroup var choice: ChoiceOptions
    @OptionGroup var casesOption: CasesOption

    func run() async throws {
        let result: RunReport
        do {
            result = try await check()
        } catch let interruption as Interruption {
            throw ExitCode(128 + interruption.signal)
        } catch {
            printError("martlet-conformance: \(error)\n")
            throw ExitCode(2)
        }

        if result.hasRequiredFailure { throw ExitCode(1) }
        if !result.isSuccess { throw ExitCode(2) }
    }

    private func check() async throws -> RunReport {
        guard let format = ReportFormat(rawValue: format) else {
            throw SuiteError("\(format) is not a report format: use table, json, junit or markdown")
        }
        try checkReportFile()

        let cases = try casesOption.load()
        var options = try makeOptions()
        let launcher = try serverCommand.map { try ServerLauncher(command: $0) }
        options.launcher = launcher
        defer { launcher?.discard() }

        let writer = ReportWriter(format: format, path: report)
        let running = Task { [options, quiet] in
            let display = ProgressDisplay(isQuiet: quiet)
            defer { display.finish() }
            return try await Runner(cases, options: options) { report, caseCount, next in
                writer.update(report, of: caseCount)
                display.show(report.results.count, caseCount, report.results.last, next)
            }.run()
        }

        // The report comes first, because the clean-up may wait for a server that hangs.
        let signals = Interruption.Watch(launcher) {
            writer.writeInterrupted()
            running.cancel()
        }
        defer { signals.end() }

        let outcome = await running.result
        if let signal = signals.received {
            writer.writeInterrupted()
            throw Interruption(signal: signal)
        }
        let result = try outcome.get()
        try writer.write(result)
        return result
    }

    /// The words of a command that tests the same server in the same way.
    private var repeatCommand: [String] {
        let values = [
            ("--endpoints", endpoints), ("--cacert", cacert), ("--cert", cert), ("--key", key),
            ("--server-command", serverCommand), ("--level", choice.level), ("--cases", casesOption.cases),
            ("--restart-command", restartCommand),
        ]

        var words = [ProcessArguments.programPath]
        for case (let name, let value?) in values { words += [name, value] }
        if members > 1 { words += ["--members", "\(members)"] }
        if exclusive { words.append("--exclusive") }
        if strictWatches { words.append("--strict-watches") }
        if .seconds(timeout) != RunOptions().patience { words += ["--timeout", "\(timeout)"] }
        if seed != ModelOptions().seed { words += ["--seed", "\(seed)"] }
        if .seconds(duration) != ModelOptions().duration { words += ["--duration", "\(duration)"] }
        return words
    }

    private func makeModelOptions() throws -> ModelOptions {
        guard 1...604_800 ~= duration else { throw SuiteError("--duration must be from 1 to 604800 seconds") }
        if restartCommand != nil, endpoints == nil { throw SuiteError("--restart-command needs --endpoints") }

        var options = ModelOptions()
        options.seed = seed
        options.duration = .seconds(duration)
        options.restartCommand = restartCommand
        options.excusesWatchRace = !strictWatches
        return options
    }

    /// Checks before the run that the report can be written.
    private func checkReportFile() throws {
        guard let report else { return }

        let files = FileManager.default
        var isDirectory = false
        let exists = files.fileExists(atPath: report, isDirectory: &isDirectory)
        let directory = URL(fileURLWithPath: report).deletingLastPathComponent().path
        let isWritable =
            exists
            ? !isDirectory && files.isWritableFile(atPath: report)
            : files.isWritableFile(atPath: directory)
        if !isWritable { throw SuiteError("the report \(report) cannot be written") }
    }

    private func makeOptions() throws -> RunOptions {
        var options = RunOptions()
        options.isExclusive = exclusive

        guard 1...7 ~= members else { throw SuiteError("--members must be from 1 to 7") }
        if members > 1, endpoints != nil || serverCommand == nil {
            throw SuiteError("--members needs --server-command, and no --endpoints")
        }
        options.memberCount = members

        options.level = try choice.parsedLevel()
        options.selection = try choice.selection()
        guard 1...3600 ~= timeout else { throw SuiteError("--timeout must be from 1 to 3600 seconds") }
        options.patience = .seconds(timeout)
        options.model = try makeModelOptions()
        options.command = repeatCommand
        options.stopsAtFirstFailure = failFast

        if let deviations {
            guard let server else { throw SuiteError("--deviations needs --server, which names an entry of that file") }
            options.deviations = try Deviations(file: deviations, server: server)
        }

        guard let endpoints else { return options }
        let parsed = try endpoints.split(separator: ",").map { text in
            guard let endpoint = Endpoint(String(text)) else { throw SuiteError("\(text) is not a valid endpoint") }
            return endpoint
        }
        if parsed.isEmpty { throw SuiteError("--endpoints is empty") }

        let usesTLS = cacert != nil || cert != nil || parsed.contains { $0.security == .tls }
        let tls = usesTLS ? TLSConfiguration.client(trustedCAFile: cacert, certificateFile: cert, keyFile: key) : nil
        options.target = Target(endpoints: parsed, tls: tls)
        return options
    }
}

/// A signal has interrupted the run.
private struct Interruption: Error {
    let signal: Int32

    /// Handles signals. The first signal cancels the run, which then cleans up. After a further Ctrl-C, or if the
    /// clean-up takes too long, the process exits at once. Private servers are killed in both cases.
    struct Watch {
        private static let secondsMax = 15
        private let first = Received()
        private let sources: [any DispatchSourceSignal]

        private final class Received: Sendable { let signal = Mutex<Int32?>(nil) }

        /// The received signal; nil if there was none.
        var received: Int32? { first.signal.withLock { $0 } }

        init(_ launcher: ServerLauncher?, cancel: @escaping @Sendable () -> Void) {
            let kill: @Sendable (Int32) -> Void = { number in
                launcher?.discard()
                _exit(128 + number)
            }

            sources = [SIGINT, SIGTERM].map { [first] number in
                Glibc.signal(number, SIG_IGN)
                let source = DispatchSource.makeSignalSource(signal: number, queue: .global())
                source.setEventHandler {
                    let isFirst = first.signal.withLock { known in
                        defer { known = known ?? number }
                        return known == nil
                    }
                    guard isFirst else {
                        // timeout(1) sends SIGTERM twice: to its child, and to its process group.
                        if number == SIGINT { kill(number) }
                        return
                    }

                    cancel()
                    DispatchQueue.global().asyncAfter(deadline: .now() + .seconds(Self.secondsMax)) { kill(number) }
                }
                source.resume()
                return source
            }
        }

        func end() {
            for source in sources { source.cancel() }
        }
    }
}

/// Shows the progress of the run on stderr. On a terminal it is one line that is overwritten. Otherwise there is a line
/// for each failure and for every hundredth case.
final class ProgressDisplay {
    private let isQuiet: Bool
    private let isTerminal = isatty(2) == 1
    private var shown = 0
    private var failed = 0

    init(isQuiet: Bool) { self.isQuiet = isQuiet }

    func show(_ done: Int, _ all: Int, _ last: CaseResult?, _ next: Case) {
        guard !isQuiet else { return }

        if let last, done > shown {
            shown = done
            if case .failed(let message) = last.outcome {
                failed += 1
                printError((isTerminal ? "\r\u{1b}[K" : "") + "FAIL \(last.id): \(message.prefix(600))\n")
            }
        }

        if isTerminal {
            printError("\r\u{1b}[K[\(done)/\(all)] \(failed) failed  \(next.id)")
        } else if done % 100 == 0 {
            printError("[\(done)/\(all)] \(failed) failed\n")
        }
    }

    func finish() {
        if !isQuiet, isTerminal { printError("\r\u{1b}[K") }
    }
}

/// Writes to standard error, without a buffer.
func printError(_ text: String) { _ = write(STDERR_FILENO, text, text.utf8.count) }
