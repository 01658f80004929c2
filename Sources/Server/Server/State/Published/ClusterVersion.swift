import MartletStateMachine
import Synchronization

/// The version that the cluster reports for itself and for its storage. Any thread.
struct ClusterVersion: Sendable {
    let stateMachine: StateMachine

    /// Nil unless a downgrade is enabled.
    var downgradeTarget: MinorVersion? {
        stateMachine.published.withLock { $0.downgradeTarget }.flatMap { MinorVersion($0) }
    }

    var current: MinorVersion { downgradeTarget ?? ProductVersion.cluster }
}

/// A version without its patch number.
struct MinorVersion: Equatable, Sendable {
    let major: Int
    let minor: Int

    var previous: MinorVersion { MinorVersion(major: major, minor: minor - 1) }
    var short: String { "\(major).\(minor)" }
    var full: String { short + ".0" }
}

extension MinorVersion {
    /// Parses `3.6`, or a semantic version such as `3.6.1-rc.0`.
    init?(_ text: String) {
        let core = text.prefix { $0 != "-" && $0 != "+" }
        let numbers = core.split(separator: ".", omittingEmptySubsequences: false).map { Int($0) }

        let hasValidShape = numbers.count == 3 || (numbers.count == 2 && core == text)
        guard hasValidShape, !numbers.contains(nil),
            let major = numbers[0], let minor = numbers[1]
        else { return nil }
        self.init(major: major, minor: minor)
    }
}
