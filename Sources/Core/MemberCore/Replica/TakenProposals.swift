import MartletPrimitives
import MartletRaftCore

/// Remembers which forwarded proposals a leader has accepted or refused in its term, so that a duplicate message is not
/// proposed again.
struct TakenProposals {
    /// The number of messages of one member that are remembered. Further ones are ignored, and the member repeats them.
    private static let responsesMax = 1 << 16

    enum Verdict { case new, taken, refused, ignored }

    /// The number of processes that are remembered for each member. Messages from before a restart may still arrive.
    private static let processesMax = 16

    /// One process of a member.
    private struct Sender {
        let process: UInt64
        /// The sender awaits no receipt for messages below this number.
        var lowestNumber: UInt64 = 0
        /// Whether each message was accepted, by message number.
        var outcomes: [UInt64: Bool] = [:]

        mutating func judge(_ identity: ForwardIdentity) -> Verdict {
            if identity.lowestNumber > lowestNumber {
                lowestNumber = identity.lowestNumber
                outcomes = outcomes.filter { $0.key >= identity.lowestNumber }
            }

            if let isTaken = outcomes[identity.number] { return isTaken ? .taken : .refused }
            let isAwaited = identity.number >= lowestNumber
            let hasRoom = outcomes.count < TakenProposals.responsesMax
            return isAwaited && hasRoom ? .new : .ignored
        }
    }

    private var term = Term.zero
    private var senders: [MemberID: [Sender]] = [:]

    /// Returns whether to propose the content of a message now.
    mutating func judge(_ identity: ForwardIdentity, from member: MemberID, term: Term) -> Verdict {
        if term != self.term {
            self.term = term
            senders = [:]
        }

        var processes = senders.removeValue(forKey: member) ?? []
        defer { senders[member] = processes }
        if !processes.contains(where: { $0.process == identity.process }) {
            if processes.count >= Self.processesMax { processes.removeFirst() }
            processes.append(Sender(process: identity.process))
        }
        return processes[processes.firstIndex { $0.process == identity.process }!].judge(identity)
    }

    mutating func note(_ identity: ForwardIdentity, from member: MemberID, isTaken: Bool) {
        guard let position = senders[member]?.firstIndex(where: { $0.process == identity.process }) else { return }
        let earlier = senders[member]?[position].outcomes.updateValue(isTaken, forKey: identity.number)
        invariant(earlier == nil, "forwarded proposals are taken twice")
    }
}

/// The identity of a message of forwarded proposals: the context of a `.propose` message.
struct ForwardIdentity {
    private static let encodedBytes = 24

    /// Identifies the sender's process, and changes with each restart.
    let process: UInt64
    /// Counts the messages of a process.
    let number: UInt64
    /// The lowest number for which the sender still awaits a receipt.
    let lowestNumber: UInt64

    var encoded: Bytes {
        Bytes(count: Self.encodedBytes) { buffer in
            for (position, value) in [process, number, lowestNumber].enumerated() {
                buffer.storeBytes(of: value.bigEndian, toByteOffset: 8 * position, as: UInt64.self)
            }
        }
    }

    init(process: UInt64, number: UInt64, lowestNumber: UInt64) {
        self.process = process
        self.number = number
        self.lowestNumber = lowestNumber
    }

    /// Returns nil if the bytes are not an encoded identity.
    init?(_ bytes: Bytes) {
        guard bytes.count == Self.encodedBytes else { return nil }
        let values = bytes.withUnsafeBytes { buffer in
            (0..<3).map { UInt64(bigEndian: buffer.loadUnaligned(fromByteOffset: 8 * $0, as: UInt64.self)) }
        }
        process = values[0]
        number = values[1]
        lowestNumber = values[2]
    }
}
