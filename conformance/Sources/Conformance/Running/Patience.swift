package import NIOCore

/// The minimum time limit for events that must happen. The limits in the cases suffice on an idle machine. A busy
/// machine needs more time, which is no fault of the server.
///
/// The value belongs to a task and its child tasks. `RunOptions.patience` sets it for a run.
package enum Patience {
    @TaskLocal package static var minimumWait: Duration = .seconds(60)
}

extension Duration {
    /// This duration, but at least `Patience.minimumWait`.
    package var atLeastMinimumWait: Duration { max(self, Patience.minimumWait) }
}

extension TimeAmount {
    /// This duration, but at least `Patience.minimumWait`.
    package var atLeastMinimumWait: TimeAmount { max(self, TimeAmount(Patience.minimumWait)) }
}
