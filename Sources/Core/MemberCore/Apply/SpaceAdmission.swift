package import MartletStateMachine

/// Decides whether the log may take a request that needs space. Requests that do not grow the store always pass: they
/// are the way out of a full store. Source: docs/internals/etcd-behaviour.md, section 3.
///
/// Owner: the event loop that receives the requests.
package struct SpaceAdmission<Call> {
    package enum Verdict: Equatable {
        case admitted
        /// To be refused at once: an active alarm NOSPACE tells the client why.
        case refused
        /// The request exceeds the quota, and its refusal waits for the alarm NOSPACE. The first such request proposes
        /// the alarm on behalf of all waiting requests.
        case waits(proposesAlarm: Bool)
    }

    private var waiting: [Call] = []

    package init() {}

    /// - Parameters:
    ///   - growth: bytes that the request adds, by `SpaceQuota.cost`.
    ///   - isFull: an alarm NOSPACE is active, or a disk of this member is full.
    package mutating func judge(_ call: Call, growth: Int, liveBytes: Int, quota: SpaceQuota, isFull: Bool) -> Verdict {
        guard growth > 0 else { return .admitted }
        if isFull { return .refused }
        guard quota.isExceeded(liveBytes: liveBytes, growth: growth) else { return .admitted }
        waiting.append(call)
        return .waits(proposesAlarm: waiting.count == 1)
    }

    /// Returns the calls to refuse. Called when the proposal of the alarm has ended, with any result.
    package mutating func takeWaiting() -> [Call] {
        defer { waiting = [] }
        return waiting
    }
}
