import MartletClient
import MartletEtcdAPI
import MartletPrimitives
import MartletServerProcesses
import MartletTransport
import MartletWire

/// Runs cases one after another, because their expected revisions allow no other writer. If its task is cancelled, it
/// stops the current case, cleans up, and skips the others.
///
/// Owner: the task that calls `run`.
package final class Runner {
    /// Receives the report so far, the number of all cases, and the next case.
    package typealias Progress = (RunReport, Int, Case) -> Void

    private static let crashesMax = 10

    private let cases: [Case]
    private let options: RunOptions
    private let progress: Progress
    private let servers: Servers
    private let model: ModelRun
    private let runName = String(UInt32.random(in: 0...UInt32.max), radix: 36)

    /// The values of `CaseContext.isAPIServer` of the cases that have begun.
    private var dialects: Set<Bool> = []
    /// The leases that the area `kubernetes` has left in a shared store, because an API server revokes none.
    private var leftoverLeases: Set<Int64> = []
    private var crashCount = 0
    private var hasFailedToStart = false
    private var timeInTimeouts = Duration.zero
    /// The description of the outage if the user's endpoints have stopped responding; otherwise nil.
    private var outage: String?

    package init(_ cases: [Case], options: RunOptions, progress: @escaping Progress = { _, _, _ in }) {
        self.cases = cases
        self.options = options
        self.progress = progress
        servers = Servers(options)

        let selected = (try? options.selection.apply(to: cases, level: nil)) ?? []
        let failsRun: ModelRun.Verdict = { property, failure in
            guard let item = selected.first(where: { $0.property == property }) else { return false }
            return options.deviations.reason(for: item, failure: failure.description) == nil
        }
        model = ModelRun(options.model, failsRun: failsRun)
    }

    /// Runs the selected cases. Throws `SuiteError` if there is none, or if no server can be reached.
    package func run() async throws -> RunReport {
        try await Patience.$minimumWait.withValue(options.patience) {
            do {
                let report = try await runAll()
                await finish()
                return report
            } catch {
                await finish()
                throw error
            }
        }
    }

    private func runAll() async throws -> RunReport {
        // A typo is reported before any server is started.
        let selected = try options.selection.apply(to: cases, level: options.level)
        if options.model.restartCommand != nil, !selected.contains(where: \.sharesModelCheck) {
            throw SuiteError("only the model check uses --restart-command: add --case \(ModelCases.groupID)")
        }
        var report = try await emptyReport()

        let chosen = try options.selection.apply(to: cases, level: report.level)
        let ordered = chosen.filter { !$0.needsOwnServer } + chosen.filter(\.needsOwnServer)

        for (number, item) in ordered.enumerated() {
            progress(report, ordered.count, item)

            // The quota of a store with foreign keys must be checked before the first case too.
            if number == 0 { await servers.checkForForeignKeys() }
            if Task.isCancelled { break }
            if let reason = await reasonToStop() {
                report.stop(because: reason, of: ordered.count)
                return report
            }

            let result = await run(item, number: number, report)
            if Task.isCancelled { break }
            report.results.append(result)
            report.modelSummary = model.summary
            if let reason = model.stopReason {
                report.stop(because: reason, of: ordered.count)
                return report
            }
            if result.outcome.isFailure, result.isRequired, options.stopsAtFirstFailure { break }
        }

        if let last = ordered.last { progress(report, ordered.count, last) }
        return report
    }

    private func emptyReport() async throws -> RunReport {
        let store = try await servers.main()
        let status: Etcdserverpb_StatusResponse
        do throws(RPCStatus) {
            status = try await store.target.call(Method(.status), Etcdserverpb_StatusRequest())
        } catch {
            let lines = ["the server does not respond: \(error)"] + store.members.map(\.lastOutput)
            throw SuiteError(lines.joined(separator: "\n"))
        }

        let members: Etcdserverpb_MemberListResponse? = try? await store.target.call(
            Method(.memberList), Etcdserverpb_MemberListRequest())
        return RunReport(
            endpoints: store.target.endpoints.map(\.description), version: status.version,
            level: options.level ?? Level(status.version) ?? .v37, memberCount: members?.members.count ?? 1)
    }

    private func reasonToStop() async -> String? {
        if let outage { return outage }
        if hasFailedToStart { return "the server does not start" }
        if crashCount >= Self.crashesMax { return "the server has crashed \(crashCount) times" }

        if let target = options.target, !servers.areEndpointsPrivate {
            let start = ContinuousClock.now
            if await StoreChecks.isNearlyFull(target) { return StoreChecks.nearlyFull }
            countTimeout(since: start)
        }

        guard timeInTimeouts >= options.timeoutBudget else { return nil }
        return "the server hangs: cases have waited \(timeInTimeouts.components.seconds) s for it in vain"
    }

    /// Counts the time since `start` against `RunOptions.timeoutBudget`, if it is long enough to include a timeout.
    private func countTimeout(since start: ContinuousClock.Instant) {
        let elapsed = ContinuousClock.now - start
        if elapsed >= options.patience { timeInTimeouts += elapsed }
    }

    private func finish() async {
        if let target = options.target, outage == nil {
            let cleanUp = CleanUp(target: target)
            // A cancelled case may have left a write that succeeded later.
            for isAPIServer in dialects {
                await cleanUp.deleteKeys(under: prefix(isAPIServer), isAPIServer: isAPIServer)
            }
            await cleanUp.revoke(leftoverLeases)
        }
        await servers.discardAll()
    }

    /// The prefix of the run's keys. An API server's keys begin with a slash, and some stores rely on that.
    private func prefix(_ isAPIServer: Bool) -> String { (isAPIServer ? "/" : "") + "conformance/\(runName)/" }

    // MARK: One case

    private func run(_ item: Case, number: Int, _ report: RunReport) async -> CaseResult {
        let start = ContinuousClock.now
        var result: CaseResult
        do {
            if item.needs.contains(.openssl) { try Shell.requireOpenSSL() }
            let store = try await servers.store(for: item, memberCount: report.memberCount)
            result = await run(item, number: number, on: store, level: report.level)
        } catch let skip as CaseSkip {
            result = CaseResult(item, .skipped(skip.description))
        } catch {
            result = CaseResult(item, .failed("\(error)"))
            // A server that rejects the flags of one case can still run the others.
            if item.serverFlags.isEmpty { hasFailedToStart = true }
        }

        result.seconds = (ContinuousClock.now - start) / .seconds(1)
        guard case .failed(let message) = result.outcome else { return result }

        result.command = (options.command + ["--exact", "--case", item.id]).map(shellWord).joined(separator: " ")
        if let reason = options.deviations.reason(for: item, failure: message) {
            result.outcome = .deviates(message, reason: reason)
        } else if !item.sharesModelCheck {
            // The model check takes as long as the user has asked, so its time says nothing about timeouts.
            countTimeout(since: start)
        }
        return result
    }

    private func run(_ item: Case, number: Int, on store: Servers.Store, level: Level) async -> CaseResult {
        let isAPIServer = item.area == "kubernetes"
        dialects.insert(isAPIServer)

        // This is the process behind the endpoint that the case uses.
        let server = item.needsNewServer ? store.members[number % store.members.count] : nil
        let context = CaseContext(
            target: store.target, prefix: prefix(isAPIServer) + "\(number)/", endpoint: number, level: level,
            server: server, launcher: options.launcher, isAPIServer: isAPIServer, access: store.access, model: model)
        let (outcome, calls) = await context.run(item) { store.hasCrashed }
        var result = CaseResult(item, outcome)
        result.calls = calls

        var problem: String?
        if !item.needsNewServer {
            if outcome.isFailure { problem = await StoreChecks.outage(of: store.target) { store.hasCrashed } }
            if problem == nil, !store.hasCrashed {
                await cleanUp(after: context, on: store, hasFailed: outcome.isFailure)
            }
        } else if outcome.isFailure {
            // The case may have stopped its server on purpose, so only the output can tell what has happened.
            result.serverOutput = server?.lastOutput
        }

        if store.hasCrashed {
            crashCount += 1
            problem = "the server has crashed"
        }
        if let problem { note(problem, of: store, in: &result) }
        if problem != nil || item.needsNewServer { await servers.discard(store) }
        return result
    }

    /// Fails the case because of a crash or an outage. An outage of the user's endpoints also stops the run.
    private func note(_ problem: String, of store: Servers.Store, in result: inout CaseResult) {
        result.outcome = .failed(result.outcome.isFailure ? "\(problem); \(result.outcome.message)" : problem)

        if store.members.isEmpty {
            outage = problem
        } else {
            let members = store.hasCrashed ? store.members.filter(\.hasCrashed) : store.members
            result.serverOutput = members.map(\.lastOutput).joined(separator: "\n")
        }
    }

    private func cleanUp(after context: CaseContext, on store: Servers.Store, hasFailed: Bool) async {
        let start = ContinuousClock.now
        let cleanUp = CleanUp(target: store.target)
        let leases = context.target.requestGuard.leases

        if !context.isAPIServer {
            if hasFailed, store.access != .shared { await cleanUp.disarm() }
            await cleanUp.revoke(leases)
        } else if store.access == .shared {
            leftoverLeases.formUnion(leases)
        }
        await cleanUp.deleteKeys(under: context.prefix, isAPIServer: context.isAPIServer)

        // A store may hang only on deletions, so the clean-up counts as well. For a failed case, `run` counts the whole
        // time, including the clean-up.
        if !hasFailed { countTimeout(since: start) }
    }
}
