import HeapModule
import MartletMemberCore

/// Units of the simulated time, nanoseconds. The clocks of members deviate from it.
enum Duration {
    static let microsecond: UInt64 = 1000
    static let millisecond: UInt64 = 1_000_000
    static let second: UInt64 = 1_000_000_000
}

/// An event in the queue.
enum SimulationEvent {
    /// An owner of a member has a turn. Ignored if the member has restarted since.
    case turn(member: Int, incarnation: Int, MemberTurn)
    case deliver(Envelope)
    /// The transport tells a member that its messages do not reach a peer.
    case unreachable(member: Int, incarnation: Int, peer: Int)
    /// An established connection to a peer is broken.
    case disconnected(member: Int, incarnation: Int, peer: Int)
    /// A member's connection to another is open.
    case connected(member: Int, incarnation: Int, peer: Int)
    /// The next chunk of a snapshot's stream arrives.
    case snapshotChunk(transfer: Int)
    /// A client sends its next request, or stops waiting if `request` is still the current one.
    case client(Int, request: Int)
    /// An event loop checks whether there is room for the waiting proposals.
    case backlog(member: Int, incarnation: Int)
    /// A request that only the leader can serve takes its next step.
    case forwardedCall(UInt64, attempt: Int, ForwardedCallStep)
    /// A process begins its `Publication` anew, unless it has got past this step.
    case publication(member: Int, incarnation: Int, step: Int)
    /// A watch client opens a stream, or reads from its stream.
    case watcher(Int)
    /// A process executes an action of its `IdentityTurn`.
    indirect case identity(member: Int, incarnation: Int, IdentityAction)
    /// A process checks which peers it reaches, and which of them dial it.
    case linkCheck(member: Int, incarnation: Int)
    /// The next random fault is injected.
    case nemesis
    /// A machine that is down starts its process again.
    case start(member: Int)
    /// A suspended process continues.
    case resume(member: Int, incarnation: Int)
    /// A member's log, store or state is damaged, so that the member needs a repair or a replacement.
    case damage
    /// The operator checks the cluster.
    case operate
    /// A member sends the hashes of its state to the others.
    case probe(member: Int)
    /// A fault of the network or a disk ends.
    case heal(fault: Int)
}

extension SimulationEvent {
    /// True if the event concerns processes and the messages between them, and not clients or operators.
    var isOfMembers: Bool {
        switch self {
        case .turn, .deliver, .unreachable, .disconnected, .connected, .snapshotChunk, .start, .resume: true
        case .identity, .linkCheck: true
        case .client, .backlog, .forwardedCall, .watcher, .nemesis, .damage, .operate, .probe, .heal, .publication:
            false
        }
    }
}

/// The future events by time. Events at the same time keep the order in which they were added.
struct EventQueue {
    private struct Item: Comparable {
        let time: UInt64
        let sequence: UInt64
        let event: SimulationEvent

        static func < (a: Item, b: Item) -> Bool { a.time != b.time ? a.time < b.time : a.sequence < b.sequence }
        static func == (a: Item, b: Item) -> Bool { a.sequence == b.sequence }
    }

    private var heap = Heap<Item>()
    private var sequence: UInt64 = 0

    var isEmpty: Bool { heap.isEmpty }
    var count: Int { heap.count }

    mutating func add(_ event: SimulationEvent, at time: UInt64) {
        sequence += 1
        heap.insert(Item(time: time, sequence: sequence, event: event))
    }

    mutating func next() -> (time: UInt64, event: SimulationEvent)? {
        heap.popMin().map { ($0.time, $0.event) }
    }
}
