import Logging
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import NIOCore
import Synchronization

/// Measures and logs the work of the apply thread, with etcd's messages. Owner: that thread.
struct ApplyReport {
    private let metrics: ServerMetrics
    private let logger: Logger
    /// `--warning-apply-duration`.
    private let slowNanoseconds: UInt64
    private var throttle = LogThrottle()
    private var members: [ClusterMember]
    /// The start of the current sweep in the clock's nanoseconds, and the number of versions that it has removed.
    private var sweep: (start: UInt64, versions: Int)?

    init(members: [ClusterMember], slowSeconds: Double, metrics: ServerMetrics, logger: Logger) {
        self.members = members
        self.metrics = metrics
        self.logger = logger
        slowNanoseconds = UInt64(slowSeconds * 1e9)
    }

    /// Notes a batch with `count` requests.
    mutating func applied(_ items: [ApplyItem], count: Int, nanoseconds: UInt64) {
        metrics.applyDuration.observe(nanoseconds: nanoseconds)
        guard nanoseconds > slowNanoseconds else { return }

        metrics.slowApplies.add()
        let summary = RequestSummary.text(of: items)
        guard let omitted = throttle.admit(summary) else { return }

        var metadata: Logger.Metadata = [
            "took": .duration(nanoseconds), "expected-duration": .duration(slowNanoseconds), "request": "\(summary)",
            "requests-in-batch": .stringConvertible(count),
        ]
        if omitted > 0 { metadata["batches-not-logged"] = .stringConvertible(omitted) }
        logger.warning("apply request took too long", metadata: metadata)
    }

    /// Notes a step of a sweep. `finished` is the compacted revision, if the step was the last one.
    mutating func swept(versions: Int, from start: UInt64, to end: UInt64, finished: Int64?) {
        metrics.compactionPause.observe(nanoseconds: end - start)
        metrics.compactedVersions.add(versions)

        let total = (start: sweep?.start ?? start, versions: (sweep?.versions ?? 0) + versions)
        sweep = finished == nil ? total : nil
        guard let finished else { return }

        metrics.compactionDuration.observe(nanoseconds: end - total.start)
        metrics.lastCompactionSeconds.store(Int(WallClock.nanoseconds() / 1_000_000_000), ordering: .relaxed)
        logger.info(
            "finished scheduled compaction",
            metadata: [
                "compact-revision": .stringConvertible(finished), "took": .duration(end - total.start),
                "number-of-keys-compacted": .stringConvertible(total.versions),
            ])
    }

    /// Logs the differences from the previous members.
    mutating func membersChanged(to current: [ClusterMember]) {
        for old in members where !current.contains(where: { $0.id == old.id }) {
            log("removed member", "removed-remote-peer-id", old)
        }

        for member in current {
            if let old = members.first(where: { $0.id == member.id }) {
                if old.isLearner, !member.isLearner { log("promote member", "promoted-member-id", member) }
                if old.peerURLs != member.peerURLs { log("updated member", "updated-remote-peer-id", member) }
            } else {
                log("added member", "added-peer-id", member)
            }
        }
        members = current
    }

    private func log(_ message: Logger.Message, _ field: String, _ member: ClusterMember) {
        logger.info(
            message,
            metadata: [
                field: "\(member.id)", "peer-urls": .list(member.peerURLs),
                "is-learner": .stringConvertible(member.isLearner),
            ])
    }
}
