import MartletTransport

extension CaseContext {
    /// Runs a case until it returns, its time is up, `hasCrashed` reports that the server has crashed, or the task is
    /// cancelled. Afterwards the case can send no more requests. Returns the outcome, and the calls that led to a
    /// failure.
    func run(_ item: Case, hasCrashed: @escaping @Sendable () -> Bool) async -> (outcome: Outcome, calls: [Exchange]) {
        let transcript = Transcript()
        let thrown = await Transcript.$current.withValue(transcript) { await failure(of: item, hasCrashed) }
        let error: (any Error)? = backgroundFailure ?? thrown
        let lastCalls = error == nil ? [] : transcript.lastCalls
        let lastError = error is RPCStatus ? transcript.lastError : nil
        await disconnect()

        if let refusal = target.requestGuard.refusal { return (.skipped(refusal), []) }
        switch error {
        case nil: return (.passed, [])
        case let skip as CaseSkip: return (.skipped(skip.description), [])
        case let failure as CaseFailure: return (.failed(failure.description), failure.calls)
        case let status as RPCStatus:
            return (.failed("expected success, got \(status)"), lastError.map { [$0] } ?? lastCalls)
        case let other?: return (.failed("\(other)"), lastCalls)
        }
    }

    /// Runs the case under a watchdog and returns its error, or nil if it passes. A task group cannot be used, because
    /// it would wait for a case that is stuck on a hanging server.
    private func failure(of item: Case, _ hasCrashed: @escaping @Sendable () -> Bool) async -> (any Error)? {
        let (errors, continuation) = AsyncStream.makeStream(of: (any Error).self)
        let body = Task {
            do { try await item.body(self) } catch { continuation.yield(error) }
            continuation.finish()
        }
        defer { body.cancel() }

        let watchdog = Task {
            // The limit allows for a case that waits several times, one after another.
            let limit = max(item.timeout, Patience.minimumWait * 3)
            let deadline = ContinuousClock.now + limit
            while ContinuousClock.now < deadline, !hasCrashed() { try await Task.sleep(for: .milliseconds(100)) }
            continuation.yield(CaseFailure(hasCrashed() ? "the case could not finish" : "not done within \(limit)"))
        }
        defer { watchdog.cancel() }

        for await error in errors { return error }
        return Task.isCancelled ? CancellationError() : nil
    }
}
