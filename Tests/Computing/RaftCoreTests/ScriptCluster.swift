import MartletPrimitives
import MartletRaftCore

/// The members of a script and their network. `trace` records all events in the scripts' notation. A member's disk and
/// state machine work at once, unless a script delays them.
final class ScriptCluster {
    /// The state of a member that the trace shows when it changes.
    private struct View: Equatable {
        var role: Role
        var term: Term
        var vote: MemberID
        var leader: MemberID
        var commit: LogIndex
    }

    let nodes: [TestNode]
    /// The messages on their way, oldest first.
    private(set) var network: [Envelope] = []
    /// Messages that match one of these are lost when they are delivered.
    var cuts: [(Message) -> Bool] = []
    /// The recorded lines. The caller clears them after reading.
    var trace = ""
    /// File and line of the current command, for the messages of invariants.
    var label = ""
    /// True to record delivered messages, false to record only their effects.
    var showsMessages = true
    /// The members whose writes complete only on the `persist` command.
    private var slowDisks: Set<UInt64> = []
    /// The members that apply entries only on the `apply` command.
    private var heldAppliers: Set<UInt64> = []
    private var checker: SafetyChecker
    private var views: [View]
    private var restarts: UInt64 = 0

    /// The members 1 to `voters` are voters, the next `learners` are learners, and `spares` more belong to no
    /// configuration yet. No log entry contains the initial configuration. If members may join, the initial members'
    /// logs start after a snapshot with that configuration.
    init(voters: Int, learners: Int, spares: Int, options: RaftConfiguration) {
        let ids = (1...UInt64(voters + learners + spares)).map { MemberID($0) }
        let founders = ConfigurationState(
            voters: Array(ids.prefix(voters)), learners: Array(ids.dropFirst(voters).prefix(learners)))
        let start = spares == 0 ? EntryID.zero : SafetyChecker.foundation
        checker = SafetyChecker(foundation: start)

        nodes = ids.enumerated().map { position, id in
            var options = options
            options.id = id
            let disk = TestDisk()
            if position < voters + learners {
                disk.image.configuration = founders
                disk.image.last = start
                disk.compacted = start
                disk.hardState = HardState(term: start.term, commit: start.index)
            }
            return TestNode(options: options, disk: disk, seed: id.rawValue)
        }
        views = nodes.map(ScriptCluster.view)
    }

    subscript(id: UInt64) -> TestNode { nodes[Int(id) - 1] }

    private static func view(_ node: TestNode) -> View {
        View(
            role: node.raft.role, term: node.raft.term, vote: node.raft.vote, leader: node.raft.leader,
            commit: node.raft.commit)
    }

    private func tell(_ node: TestNode, _ text: String) { trace += "  \(node.id.rawValue): \(text)\n" }

    // MARK: One member

    /// Sets the log and the term with which a member starts.
    func prepare(_ node: TestNode, terms: [UInt64], term: UInt64) {
        node.disk.entries = terms.enumerated().map { offset, term in
            Entry(term: Term(term), index: LogIndex(UInt64(offset + 1)))
        }
        node.disk.hardState.term = Term(max(term, terms.last ?? 0))

        node.restart(keepAll: true, seed: node.id.rawValue)
        views[Int(node.id.rawValue) - 1] = ScriptCluster.view(node)
    }

    /// Runs `action` on a running member, and then the work that follows from it.
    func act(_ node: TestNode, _ action: (TestNode) -> Void) {
        guard node.isUp else { return tell(node, "is down") }
        action(node)
        work(node)
    }

    /// Advances the time until the member campaigns, for at most two election timeouts.
    func tickUntilCampaign(_ node: TestNode) {
        guard node.isUp else { return tell(node, "is down") }

        for _ in 0..<2 * node.options.electionTicks {
            let viewBefore = ScriptCluster.view(node)
            let messagesBefore = network.count
            node.raft.tick()
            work(node)

            let asks = network.dropFirst(messagesBefore).contains { [.vote, .preVote].contains($0.message.type) }
            if asks || viewBefore != ScriptCluster.view(node) { return }
        }
        tell(node, "does not campaign")
    }

    func setDisk(_ node: TestNode, slow: Bool) {
        if slow { slowDisks.insert(node.id.rawValue) } else { slowDisks.remove(node.id.rawValue) }
        work(node)
    }

    func setApplier(_ node: TestNode, held: Bool) {
        if held { heldAppliers.insert(node.id.rawValue) } else { heldAppliers.remove(node.id.rawValue) }
        work(node)
    }

    /// Reports the oldest `count` writes as durable, all at once.
    func finishWrites(_ node: TestNode, _ count: Int) {
        node.finishWrites(count)
        if slowDisks.contains(node.id.rawValue) {
            tell(node, "durable through \(node.raft.durableIndex.rawValue)")
        }
        check(node)
    }

    /// Applies up to `count` entries, one by one.
    func apply(_ node: TestNode, _ count: Int) {
        for _ in 0..<min(count, node.applying.count) {
            let entry = node.applying[0]
            node.apply(1)
            if entry.kind.changesConfiguration {
                tell(node, "configuration \(Describe.configuration(node.raft.configurationState))")
            } else if heldAppliers.contains(node.id.rawValue) || slowDisks.contains(node.id.rawValue) {
                tell(node, "applies \(Describe.entry(entry))")
            }

            // Applying a membership change may commit entries, or end leadership.
            check(node)
            note(node)
        }
    }

    func crash(_ node: TestNode, survivors: Int) {
        node.crash(survivors: survivors)
        tell(node, "is down")
    }

    func restart(_ node: TestNode) {
        restarts += 1
        node.restart(keepAll: true, seed: node.id.rawValue + 100 * restarts)
        views[Int(node.id.rawValue) - 1] = ScriptCluster.view(node)
        tell(node, Describe.role(node))
        work(node)
    }

    /// Does all pending work of a member, except for the parts that the script delays.
    func work(_ node: TestNode) {
        guard node.isUp else { return }

        let id = node.id.rawValue
        check(node)
        note(node)

        var isDone = false
        while !isDone {
            isDone = true
            network += node.outgoing
            node.outgoing = []

            if node.raft.hasReady {
                takeReady(node)
                isDone = false
            }

            if !slowDisks.contains(id), !node.writing.isEmpty {
                finishWrites(node, node.writing.count)
                isDone = false
            }
            note(node)

            if !heldAppliers.contains(id), !node.applying.isEmpty {
                apply(node, node.applying.count)
                isDone = false
            }
        }
    }

    private func takeReady(_ node: TestNode) {
        let before = node.writing.count
        node.takeReady()
        if slowDisks.contains(node.id.rawValue), node.writing.count > before, let ready = node.writing.last {
            if ready.needsAppend { tell(node, "writes \(Describe.write(ready))") }
        }

        for state in node.readStates { tell(node, "read \(state.context) at \(state.index.rawValue)") }
        for context in node.abortedReads { tell(node, "read \(context) aborted") }
        node.readStates = []
        node.abortedReads = []
        check(node)
    }

    /// Records the changes of a member since the last call.
    private func note(_ node: TestNode) {
        let position = Int(node.id.rawValue) - 1
        let before = views[position]
        let now = ScriptCluster.view(node)
        if before == now { return }
        views[position] = now

        var parts: [String] = []
        if (before.role, before.term, before.leader) != (now.role, now.term, now.leader) {
            parts.append(Describe.role(node))
        }
        if now.vote != before.vote, now.vote != .none, now.vote != node.id {
            parts.append("votes for \(now.vote.rawValue)")
        }
        if now.commit != before.commit { parts.append("commits \(now.commit.rawValue)") }
        if !parts.isEmpty { tell(node, parts.joined(separator: "; ")) }
    }

    private func check(_ node: TestNode) {
        node.check()
        checker.check(node, among: nodes, label)
    }

    /// Checks all invariants. The script runner calls this between commands.
    func checkAll() {
        for node in nodes where node.isUp { check(node) }
        SafetyChecker.checkLogMatching(nodes.filter(\.isUp), label)
    }

    // MARK: The network

    /// Delivers the matching messages that are on their way now, or loses them if they are cut.
    func deliver(where matches: (Message) -> Bool) {
        let batch = network.filter { matches($0.message) }
        network.removeAll { matches($0.message) }
        for envelope in batch { deliver(envelope) }
    }

    /// Delivers messages until none is left.
    func deliverAll() {
        var count = 0
        while !network.isEmpty {
            deliver(network.removeFirst())
            count += 1
            invariant(count < 10_000, "members never stop talking: \(label)")
        }
    }

    /// Makes the matching messages arrive a second time, after all others.
    func double(where matches: (Message) -> Bool) { network += network.filter { matches($0.message) } }

    /// Moves the oldest messages behind all others.
    func delay(_ count: Int) { network = Array(network.dropFirst(count) + network.prefix(count)) }

    func lose(where matches: (Message) -> Bool) {
        let lost = network.filter { matches($0.message) }
        network.removeAll { matches($0.message) }
        for envelope in lost { lose(envelope) }
    }

    private func lose(_ envelope: Envelope) {
        if showsMessages { trace += "\(Describe.message(envelope.message)) (lost)\n" }
        reportSnapshot(envelope, succeeded: false)
    }

    private func reportSnapshot(_ envelope: Envelope, succeeded: Bool) {
        guard envelope.message.type == .snapshot else { return }
        let sender = self[envelope.message.from.rawValue]
        guard sender.isUp else { return }
        sender.raft.reportSnapshot(to: envelope.message.to, succeeded: succeeded)
        work(sender)
    }

    private func deliver(_ envelope: Envelope) {
        let message = envelope.message
        let receiver = nodes.first { $0.id == message.to && $0.isUp }
        guard let receiver, !cuts.contains(where: { $0(message) }) else { return lose(envelope) }

        if showsMessages { trace += Describe.message(message) + "\n" }
        reportSnapshot(envelope, succeeded: true)

        let installs = receiver.disk.installs
        do throws(RaftError) {
            try receiver.step(envelope)
        } catch {
            tell(receiver, "drops it: \(Describe.error(error))")
        }

        note(receiver)
        if receiver.disk.installs > installs {
            tell(receiver, "installs the snapshot \(Describe.entry(receiver.image.last))")
        }
        work(receiver)
    }
}
