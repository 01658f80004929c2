import MartletServerProcesses
import Synchronization

/// The options of the model check.
package struct ModelOptions: Sendable {
    /// The seed of the first round. Each further round takes the next number.
    package var seed: UInt64 = 1
    /// The time of the random mix in all rounds together.
    package var duration = ModelRun.roundDuration
    /// A shell command that kills the store and starts it again.
    package var restartCommand: String?
    /// Lets a few watches lack the previous pairs of changes from before their confirmation, as etcd's do.
    package var excusesWatchRace = false

    package init() {}
}

/// The model check of one run of the suite. The first case that asks for a verdict records and checks the histories,
/// and the other cases share the result. Any task may use it.
package final class ModelRun: Sendable {
    /// Returns false for a known deviation, and for a property that the user has not selected.
    typealias Verdict = @Sendable (Property, CaseFailure) -> Bool

    /// A longer run has several rounds, so that its memory does not grow. It stops after one that fails.
    static let roundDuration = Duration.seconds(20)

    private struct State {
        var hasBegun = false
        var isComplete = false
        var stopReason: String?
        var failures: [Property: CaseFailure] = [:]
        /// The properties whose entry in `failures` fails the run.
        var fatal: Set<Property> = []
        var callCount = 0
        var deliveryCount = 0
        var unknownCount = 0
        var compactionCount = 0
        var restartCount = 0
    }

    let options: ModelOptions
    private let restart: Round.Restart?
    private let failsRun: Verdict
    private let state = Mutex(State())

    package convenience init() { self.init(ModelOptions()) }

    /// - Parameter restart: takes the place of the options' command.
    init(_ options: ModelOptions, restart: Round.Restart? = nil, failsRun: @escaping Verdict = { _, _ in true }) {
        self.options = options
        self.failsRun = failsRun

        if restart == nil, let command = options.restartCommand {
            self.restart = { try await Shell.runRestart(command) }
        } else {
            self.restart = restart
        }
    }

    /// The reason why the suite cannot go on, if that is no fault of the store.
    var stopReason: String? { state.withLock { $0.stopReason } }

    /// A sentence on what was checked; nil if nothing was.
    var summary: String? {
        let totals = state.withLock { $0 }
        guard totals.callCount > 0 else { return nil }
        return "The model checked \(totals.callCount) calls and \(totals.deliveryCount) watch responses, across "
            + "\(totals.compactionCount) compactions and \(totals.restartCount) restarts. "
            + "\(totals.unknownCount) writes had an unknown outcome."
    }

    /// Throws the first violation of the property that fails the run, or else the first of any kind.
    func judge(_ property: Property, _ context: CaseContext) async throws {
        let isFirst = state.withLock { state in
            defer { state.hasBegun = true }
            return !state.hasBegun
        }
        if isFirst {
            do {
                try await Transcript.$current.withValue(nil) { try await runRounds(context) }
            } catch let error as SuiteError {
                state.withLock { $0.stopReason = error.description }
            }
        }

        if let failure = state.withLock({ $0.failures[property] }) { throw failure }
        guard state.withLock({ $0.isComplete }) else { throw CaseSkip("the model check could not finish") }
    }

    private func runRounds(_ context: CaseContext) async throws {
        var remaining = options.duration
        var seed = options.seed
        while remaining > .zero, state.withLock({ $0.fatal.isEmpty }) {
            // The runner has checked the store before the first round.
            if remaining < options.duration { try await checkStore(context.target) }

            let round = Round(context, seed: seed, duration: min(remaining, Self.roundDuration), restart: restart)
            var interruption: (any Error)?
            do {
                try await round.run()
            } catch {
                interruption = error
            }
            await round.close()
            try Task.checkCancellation()

            check(round.recorder.with { $0 }, seed: seed)
            // A round without progress fails the running case, whichever property that has.
            if let stall = interruption as? Violation { throw stall.failure(seed: seed, restarts: []) }
            if let interruption { throw interruption }

            remaining -= Self.roundDuration
            seed &+= 1
        }
        state.withLock { $0.isComplete = true }
    }

    /// A long run must neither fill a shared store, nor compact one that another client has begun to use.
    private func checkStore(_ target: Target) async throws {
        switch target.requestGuard.access {
        case .shared: if await StoreChecks.isNearlyFull(target) { throw SuiteError(StoreChecks.nearlyFull) }
        case .exclusive: if let reason = await StoreChecks.foreignKeys(in: target) { throw SuiteError(reason) }
        case .owned: break
        }
    }

    private func check(_ recorded: Recorder.State, seed: UInt64) {
        let history = recorded.history
        var violations = ModelCheck.violations(in: history, excusesWatchRace: options.excusesWatchRace)
        violations += recorded.findings.violations

        state.withLock { state in
            for violation in violations where !state.fatal.contains(violation.property) {
                let property = violation.property
                let failure = violation.failure(seed: seed, restarts: history.restarts)
                let isFatal = failsRun(property, failure)
                if isFatal { state.fatal.insert(property) }
                if isFatal || state.failures[property] == nil { state.failures[property] = failure }
            }

            state.callCount += history.writes.count + history.reads.count
            state.deliveryCount += history.watches.reduce(0) { $0 + $1.count }
            state.unknownCount += history.writes.count(where: \.isUnknown)
            state.compactionCount += history.compactions.count
            state.restartCount += history.restarts.count
        }
    }
}
