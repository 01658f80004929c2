// Quiescence: the members of an idle cluster pause their ticks, and with them heartbeats and election timers.
//
// 1. A follower that has been idle for a while marks its answers to heartbeats.
// 2. An idle leader marks its next heartbeat if all answers to the last one were marked.
// 3. A follower pauses at a marked heartbeat. The leader pauses when all answers to that heartbeat are marked.
// 4. The leader's pause ends first, and step 2 follows.
//
// Any work ends a pause. A follower then sends wake-up messages ("calls") to all members until it hears a leader, so
// all election timers start together. A request therefore waits no longer than if the leader had failed at its arrival.
//
// The mark is the last log index in `Message.index`. A call is a rejecting answer to a heartbeat. Raft reads neither
// field, and a member of an earlier version prevents pauses. Safety is not affected, because it depends on no timer.

import Primitives
import RaftCore

/// Decides when a member of a cluster pauses its ticks. Times are monotonic nanoseconds. Owner: the replica thread.
struct Quiescence {
    private let idleNanoseconds: UInt64
    private let pauseNanoseconds: UInt64
    private var lastWork: UInt64
    /// The end of the pause; nil while the member ticks.
    private(set) var pauseEnd: UInt64?
    /// On a leader: the members with a marked answer to the last heartbeat.
    private var idleMembers: Set<MemberID> = []
    /// On a leader: the last heartbeat was marked.
    private var isAnnounced = false
    /// On a follower: the leader may be pausing, but this member is not.
    private var mustCall = false

    init(idleNanoseconds: UInt64, pauseNanoseconds: UInt64, now: UInt64) {
        self.idleNanoseconds = idleNanoseconds
        self.pauseNanoseconds = pauseNanoseconds
        lastWork = now
    }

    /// True during a pause, and while a leader renews it.
    var isActive: Bool { pauseEnd != nil || isAnnounced }

    /// Begins or ends a pause. Called before the tick of a turn, when the replica has handled `events`.
    ///
    /// - Parameter idleUntil: returns the time of the next periodic work; 0 while the member needs its ticks.
    mutating func observe(_ events: [ReplicaEvent], _ replica: Replica, now: UInt64, idleUntil: () -> UInt64) {
        let limit = events.contains(where: \.isWork) || !replica.isIdle ? 0 : idleUntil()
        if limit == 0 { (lastWork, isAnnounced) = (now, false) }
        if let end = pauseEnd, limit == 0 || now >= end { (pauseEnd, mustCall) = (nil, true) }
        for case .message(let message) in events
        where message.term == replica.term && message.echo == replica.options.nonce {
            hear(message, replica, now: now, limit: limit)
        }
        if mustCall, replica.isLeader || replica.leader == .none { mustCall = false }
    }

    /// Adds marks and calls to the messages of a turn.
    mutating func complete(_ messages: inout [Message], _ replica: Replica, now: UInt64, hasTicked: Bool) {
        if hasTicked {
            isAnnounced = replica.isLeader && isIdle(now) && hasAllAnswers(replica)
            idleMembers.removeAll(keepingCapacity: true)
        }
        if isIdle(now) {
            let type: MessageType = isAnnounced ? .heartbeat : .heartbeatResponse
            for position in messages.indices where messages[position].type == type {
                messages[position].index = replica.lastIndex
            }
        }
        if hasTicked, mustCall { messages += replica.calls }
    }

    private mutating func hear(_ message: Message, _ replica: Replica, now: UInt64, limit: UInt64) {
        let agrees = isIdle(now) && message.index == replica.lastIndex
        if message.type == .heartbeat, message.from == replica.leader {
            // The additional quarter covers clocks of different speeds.
            pauseEnd = agrees ? now + pauseNanoseconds + pauseNanoseconds / 4 : nil
            mustCall = !agrees && message.index != .zero
        } else if message.type == .heartbeatResponse, agrees, replica.isLeader {
            idleMembers.insert(message.from)
            if isAnnounced, pauseEnd == nil, hasAllAnswers(replica) { pauseEnd = min(now + pauseNanoseconds, limit) }
        }
    }

    private func isIdle(_ now: UInt64) -> Bool { now - lastWork > idleNanoseconds }

    private func hasAllAnswers(_ replica: Replica) -> Bool {
        replica.progress.allSatisfy { $0.member == replica.id || idleMembers.contains($0.member) }
    }
}

extension ReplicaEvent {
    /// False for events that also occur in an idle cluster.
    fileprivate var isWork: Bool {
        switch self {
        case .persisted, .logBegins: false
        case .message(let message) where message.type == .heartbeat || message.type == .heartbeatResponse:
            message.reject || !message.context.isEmpty
        default: true
        }
    }
}

extension Replica {
    /// True if a leader is known, the whole log is applied, and no request waits.
    fileprivate var isIdle: Bool {
        hasPeers && leader != .none && applied == lastIndex && transferTarget == .none && held.isEmpty
            && submitted.isEmpty && !reads.hasWaiting && !reads.isAsking && !suspicion.isRaised
    }

    /// The messages that end the pauses of all other members.
    fileprivate var calls: [Message] {
        progress.filter { $0.member != id }.map { member, _ in
            var call = Message(
                type: .heartbeatResponse, to: member, from: id, term: term, founding: raft.founding, reject: true)
            nonces.stamp(&call)
            return call
        }
    }
}
