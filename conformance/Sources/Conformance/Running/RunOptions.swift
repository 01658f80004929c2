/// The options of a run.
package struct RunOptions: Sendable {
    /// The shared server or cluster; nil to start a private one.
    package var target: Target?
    /// Starts private servers; nil to skip the cases that need one.
    package var launcher: ServerLauncher?
    /// Number of members of the private clusters.
    package var memberCount = 1
    /// True if only this suite uses the endpoints. Cases that disturb other users then run on them, unless the
    /// store has foreign keys.
    package var isExclusive = false
    /// The API level; nil to use the level of the server's version.
    package var level: Level?
    package var selection = Selection()
    package var model = ModelOptions()
    package var stopsAtFirstFailure = false
    /// A case waits at least this long for an event that must happen. Zero keeps each case's own limit.
    package var patience: Duration = .seconds(60)
    /// The run stops when the cases that failed after a timeout have taken this long together.
    package var timeoutBudget: Duration = .seconds(240)
    /// The command line of this run without its selection, to repeat a case that fails.
    package var command = ["martlet-conformance"]
    /// The accepted failures, with their reasons.
    package var deviations = Deviations()

    package init() {}
}
