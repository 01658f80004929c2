import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTransport
import MartletWire
import NIOCore

/// The options of a run.
package struct RunOptions: Sendable {
    /// The shared server or cluster; nil to start a private one.
    package var target: Target?
    /// Starts private servers; nil to skip the cases that need one.
    package var launcher: ServerLauncher?
    /// Number of members of the private clusters.
    package var memberCount = 1
    /// True if only this suite uses the endpoints. Cases that disturb other users then run on them.
    package var isExclusive = false
    /// The API level; nil to use the level of the server's version.
    package var level: Level?
    /// The areas to run; empty for all.
    package var areas: Set<String> = []
    /// A case runs only if its ID contains one of these strings. An empty list selects all cases.
    package var filters: [String] = []
    /// True to leave out the cases that need a private server.
    package var isSharedOnly = false
    package var stopsAtFirstFailure = false
    /// A case waits at least this long for an event that must happen. Zero keeps each case's own limit.
    package var patience: Duration = .seconds(60)
    /// The accepted failures, with their reasons.
    package var deviations = Deviations()

    package init() {}
}

/// Runs cases one after another, because their expected revisions allow no other writer. If its task is cancelled, it
/// stops the current case, cleans up, and skips the others.
///
/// Owner: the task that calls `run`.
package final class Runner {
    private let cases: [Case]
    private let options: RunOptions
    private let progress: (Int, Int, CaseResult?, Case) -> Void
    private var shared: [PrivateServer] = []
    private var own: OwnServers?
    /// The values of `CaseContext.isAPIServer` of the cases that have begun.
    private var dialects: Set<Bool> = []
    private let runName = String(UInt32.random(in: 0...UInt32.max), radix: 36)

    /// A private server or cluster.
    private struct OwnServers {
        let flags: [String]
        let members: [PrivateServer]
        let target: Target
    }

    /// - Parameter progress: receives the number of finished cases, the number of all cases, the last result, and the
    ///   next case.
    package init(
        _ cases: [Case], options: RunOptions,
        progress: @escaping (Int, Int, CaseResult?, Case) -> Void = { _, _, _, _ in }
    ) {
        self.cases = cases
        self.options = options
        self.progress = progress
    }

    /// Runs all cases. Throws `SuiteError` if no server can be reached or a case file is invalid.
    package func run() async throws -> RunReport {
        try await Patience.$least.withValue(options.patience) { try await runAll() }
    }

    private func runAll() async throws -> RunReport {
        let target = try await sharedTarget()
        let status: Etcdserverpb_StatusResponse
        do throws(RPCStatus) {
            status = try await target.call(RPCPath(.status), Etcdserverpb_StatusRequest())
        } catch {
            await end(target)
            throw SuiteError("the server does not respond: \(error)")
        }
        let level = options.level ?? Level(status.version) ?? .v37
        let members: Etcdserverpb_MemberListResponse? = try? await target.call(
            RPCPath(.memberList), Etcdserverpb_MemberListRequest())
        var report = RunReport(
            endpoints: target.endpoints.map(\.description), version: status.version, level: level,
            memberCount: members?.members.count ?? 1)
        let chosen = cases.filter { isChosen($0, level) }
        // The cases on the shared server come first, then those with private servers, sorted by flags.
        let ordered = chosen.filter { !$0.needsOwnServer } + chosen.filter { $0.needsOwnServer }
        for (index, item) in ordered.enumerated() {
            progress(index, ordered.count, report.results.last, item)
            let result = await run(item, number: index, on: target, report)
            if Task.isCancelled { break }
            report.results.append(result)
            if case .failed = result.outcome, options.stopsAtFirstFailure { break }
        }
        if let last = ordered.last { progress(report.results.count, ordered.count, report.results.last, last) }
        await end(target)
        return report
    }

    private func sharedTarget() async throws -> Target {
        if let target = options.target { return target }
        guard let launcher = options.launcher else {
            throw SuiteError("name the server: --endpoints URL, or --server-command COMMAND to start one")
        }
        let servers = try await start(launcher, flags: [])
        shared = servers.members
        return servers.target
    }

    private func end(_ target: Target) async {
        // A cancelled case may have left a write that succeeded later.
        for isAPIServer in [false, true] where shared.isEmpty && dialects.contains(isAPIServer) {
            await CaseContext(target: target, prefix: prefix(isAPIServer), level: .v34, isAPIServer: isAPIServer)
                .cleanUp()
        }
        await target.close()
        for server in shared { await server.discard() }
        shared = []
        await endOwn()
    }

    /// The prefix of the run's keys. Those of an API server begin with a slash, and some stores rely on that.
    private func prefix(_ isAPIServer: Bool) -> String { (isAPIServer ? "/" : "") + "conformance/\(runName)/" }

    private func isChosen(_ item: Case, _ level: Level) -> Bool {
        guard item.level <= level, item.until.map({ level <= $0 }) ?? true else { return false }
        if options.isSharedOnly, item.needsOwnServer { return false }
        return item.isChosen(areas: options.areas, filters: options.filters)
    }

    // MARK: One case

    private func run(_ item: Case, number: Int, on target: Target, _ report: RunReport) async -> CaseResult {
        let start = ContinuousClock.now
        var outcome: Outcome
        do {
            let place = try await place(item, number: number, target, report)
            let isAPIServer = item.area == "kubernetes"
            dialects.insert(isAPIServer)
            let context = CaseContext(
                target: place.target, prefix: prefix(isAPIServer) + "\(number)/", endpoint: number,
                level: report.level, server: place.server, launcher: options.launcher, isAPIServer: isAPIServer)
            outcome = await judge(item, context)
            if case .failed = outcome, item.needs.contains(.private), !isAPIServer { await context.disarm() }
            await context.cleanUp()
            // The case may have stopped its server, so the next case must not reuse that server.
            if item.needs.contains(.fresh) || item.needs.contains(.process) { await endOwn() }
        } catch let skip as CaseSkip {
            outcome = .skipped(skip.description)
        } catch {
            outcome = .failed("\(error)")
        }
        if case .failed(let message) = outcome,
            let reason = item.ids.compactMap({ options.deviations.reason($0, failure: message) }).first
        {
            outcome = .deviates(message, reason: reason)
        }
        return CaseResult(item, outcome, seconds: (ContinuousClock.now - start) / .seconds(1))
    }

    /// The server for a case. Throws `CaseSkip` if there is no suitable one.
    private func place(
        _ item: Case, number: Int, _ target: Target, _ report: RunReport
    ) async throws -> (target: Target, server: PrivateServer?) {
        if item.needs.contains(.openssl) { try Shell.requireOpenSSL() }
        if item.needs.contains(.cluster), report.memberCount < 3 { throw CaseSkip("needs a cluster of three members") }
        if item.needs.contains(.single), report.memberCount != 1, !item.needsOwnServer {
            throw CaseSkip("needs a cluster of one member")
        }
        guard item.needsOwnServer else { return (target, nil) }
        let isProcessNeeded = !item.needs.isDisjoint(with: [.fresh, .process])
        if options.isExclusive || options.memberCount > 1, !isProcessNeeded { return (target, nil) }
        if item.needs.contains(.single), options.memberCount > 1 { throw CaseSkip("needs a cluster of one member") }
        guard let launcher = options.launcher else {
            throw CaseSkip(
                isProcessNeeded
                    ? "starts a server of its own: needs --server-command"
                    : "disturbs other users of the server: needs --server-command or --exclusive")
        }
        if own?.flags != item.serverFlags || isProcessNeeded {
            await endOwn()
            own = try await start(launcher, flags: item.serverFlags)
        }
        guard let own else { throw SuiteError("no server") }
        // This is the process of the endpoint that the case uses.
        return (own.target, own.members[number % own.members.count])
    }

    private func start(_ launcher: ServerLauncher, flags: [String]) async throws -> OwnServers {
        let members = try await launcher.startCluster(of: options.memberCount, flags: flags)
        let target = members.count == 1 ? members[0].target : Target(endpoints: members.flatMap(\.target.endpoints))
        return OwnServers(flags: flags, members: members, target: target)
    }

    private func endOwn() async {
        await own?.target.close()
        for server in own?.members ?? [] { await server.discard() }
        own = nil
    }

    private func judge(_ item: Case, _ context: CaseContext) async -> Outcome {
        // A case may wait several times, one after another.
        let limit = max(item.timeout, Patience.least * 3)
        return await withTaskGroup(of: Outcome?.self) { group in
            group.addTask {
                do {
                    try await item.body(context)
                    return .passed
                } catch let skip as CaseSkip {
                    return .skipped(skip.description)
                } catch is CancellationError {
                    return nil
                } catch {
                    return .failed("\(error)")
                }
            }
            group.addTask {
                try? await Task.sleep(for: limit)
                return Task.isCancelled ? nil : .failed("not done within \(limit)")
            }
            var outcome: Outcome?
            while outcome == nil, let next = await group.next() { outcome = next }
            group.cancelAll()
            return outcome ?? .failed("cancelled")
        }
    }
}
