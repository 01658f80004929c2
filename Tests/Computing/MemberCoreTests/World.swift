import MartletFakes
import MartletIOInterfaces
import MartletLeasing
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletSimulator
import MartletStateMachine
import MartletWriteAheadLog
import Synchronization

/// A difference between a member and its model.
struct Mismatch: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}

func demand(_ condition: Bool, _ message: @autoclosure () -> String) throws(Mismatch) {
    if !condition { throw Mismatch(message()) }
}

/// One member with its disk, over many restarts, and the model of its state. Every applied entry must stay at the same
/// index with the same response.
final class World {
    static let memberID: UInt64 = 0xa1
    static let clusterID: UInt64 = 0xc1

    let fileSystem: MemoryFileSystem
    let backend = MemoryBackend()
    var options: MemberOptions
    var flags: MemberFlags
    var random: PRNG
    var workload: Workload
    private(set) var driver: MemberDriver?
    private(set) var now: UInt64 = 1_000_000_000

    private var nextID: UInt64 = 0
    private var operations: [Bytes: Operation] = [:]
    private var droppedIDs: Set<UInt64> = []
    /// The payload of each entry, by log index from 0. An initial member has applied entry 1, which is not in its log.
    private(set) var payloads: [Bytes] = [Bytes(), Bytes()]
    /// The response to each entry, by log index.
    private var answers: [String] = ["", ""]
    /// The state after each entry, by log index.
    private(set) var states: [ReferenceModel]
    private var hashes: [UInt32?] = [nil, nil]
    /// The minimum revision that each linearizable read must see, by its context.
    private var reads: [UInt64: Int64] = [:]
    private(set) var refusedReads = 0
    var waitingReads: Int { reads.count }

    init(seed: UInt64, capacityBytes: Int = .max) {
        random = PRNG(seed: seed)
        fileSystem = MemoryFileSystem(seed: random.next(), capacityBytes: capacityBytes)
        workload = Workload(random: PRNG(seed: random.next()), memberID: Self.memberID)

        let own = ClusterMember(id: MemberID(Self.memberID), name: "m0", peerURLs: ["http://p:1"])
        options = MemberOptions(dataDirectory: "data")
        flags = MemberFlags(memberID: own.id, cluster: .new(clusterID: Self.clusterID, members: [own]))
        options.log.segmentBytes = [4096, 8192, 32768][random.next(in: 0..<3)]
        options.log.retainedBytes = [0, 8192][random.next(in: 0..<2)]
        options.log.recyclesSegments = random.chance(oneIn: 2)
        options.store.tailBytesMax = [0, 3000, 1 << 20][random.next(in: 0..<3)]
        options.store.largeDeletionKeysMin = 3
        options.leases.detachedKeysMax = 2
        options.store.markBytesMin = [0, 500, 64 << 10][random.next(in: 0..<3)]

        let founded = ReferenceModel(
            memberName: "m0", memberURLs: [], clusterID: Self.clusterID, memberID: Self.memberID,
            ttlSecondsMin: options.leases.ttlSecondsMin)
        states = [founded, founded]
    }

    /// The newest state that the member ever had.
    var model: ReferenceModel { states[states.count - 1] }

    // MARK: Starts and stops

    /// Starts the process, and compares the store with the model at its applied index.
    func open(campaigns: Bool = true) throws {
        try fileSystem.createDirectory(options.dataDirectory)
        let core = try MemberParts.open(options, flags, fileSystem: fileSystem, backend: backend, random: &random)
        let driver = MemberDriver(core: core, now: now, begins: campaigns)
        self.driver = driver

        try checkState()
        if campaigns { try driver.campaign() }
    }

    /// Stops the process. With `losesPower` the machine loses power, too.
    func die(losesPower: Bool) {
        driver = nil
        reads = [:]
        backend.crash()
        fileSystem.clearFaults()
        if losesPower { fileSystem.crash() }
    }

    // MARK: Clients

    @discardableResult
    func propose(_ operation: Operation) -> UInt64 {
        nextID += 1
        let payload = operation.payload(id: nextID)
        operations[payload] = operation
        driver?.propose(Proposal(id: nextID, payload: payload))
        return nextID
    }

    func proposeRandomly() {
        workload.revision = model.revision
        propose(workload.next())
    }

    func read() {
        nextID += 1
        reads[nextID] = model.revision
        driver?.read(context: nextID)
    }

    // MARK: Turns

    func take(_ turn: MemberTurn, itemsMax: Int = .max) throws {
        guard let driver else { return }
        try driver.take(turn, itemsMax: itemsMax)
        try absorb()
    }

    func advance(nanoseconds: UInt64) {
        now += nanoseconds
        driver?.now = now
    }

    /// Runs turns until all requests are logged and applied.
    func drain() throws {
        try driver?.drain()
        try absorb()
    }

    /// Like `drain`, with a leader. Then checks that every entry is applied and that the state equals the model.
    func settle() throws {
        try drain()
        guard let driver else { return }
        if !driver.isLeader {
            try driver.campaign()
            try drain()
        }

        let applied = driver.core.store.appliedIndex.rawValue
        try demand(applied == UInt64(states.count - 1), "applied \(applied) of \(states.count - 1) entries")
        try checkState()
    }

    /// Handles the member's output: applied entries, responses and refusals.
    func absorb() throws {
        guard let driver else { return }

        let output = driver.takeOutput()
        for proposal in output.internalProposals {
            guard let operation = Operation(internal: proposal.payload) else {
                throw Mismatch("the member proposed \(proposal.payload)")
            }
            operations[proposal.payload] = operation
        }

        for (id, _) in output.dropped { droppedIDs.insert(id) }
        for applied in output.applied { try absorb(applied.entry, applied.result) }

        let revision = driver.core.store.currentRevision
        for context in output.readable {
            guard let least = reads.removeValue(forKey: context) else {
                throw Mismatch("read \(context) answered twice")
            }
            try demand(revision >= least, "a read at \(revision) after an answer at \(least)")
        }
        for context in output.refused {
            reads[context] = nil
            refusedReads += 1
        }
    }

    private func absorb(_ entry: Entry, _ result: Applied) throws {
        let index = Int(entry.index.rawValue)
        let answer = Self.describe(result.outcome)
        if index < payloads.count {
            try demand(entry.payload == payloads[index], "entry \(index) changed")
            try demand(answer == answers[index], "entry \(index) answered \(answer), before \(answers[index])")
            return
        }

        try demand(index == payloads.count, "entry \(index) after \(payloads.count - 1)")
        var model = self.model
        if entry.payload.isEmpty {
            try demand(answer == Self.describe(.nothing), "an empty entry answered \(answer)")
        } else {
            // All payloads are different, so an entry that is applied twice is found.
            guard let operation = operations.removeValue(forKey: entry.payload) else {
                throw Mismatch("entry \(index) was never proposed, or twice: \(entry.payload)")
            }
            try demand(!droppedIDs.contains(result.requestID), "a dropped proposal was applied")
            let expected = Self.describe(model.apply(operation, term: entry.term))
            try demand(answer == expected, "\(operation)\n answered \(answer)\n expected \(expected)")
        }

        payloads.append(entry.payload)
        answers.append(answer)
        states.append(model)
        hashes.append(nil)
    }

    static func describe(_ outcome: ApplyOutcome) -> String {
        switch outcome {
        case .response(let bytes): "\(bytes)"
        case .deferred: "rows that nobody has read"
        case .refused(let error): "refused: \(error)"
        case .nothing: "nothing"
        }
    }

    // MARK: Comparisons

    /// Compares the whole state of the member with the model at its applied index.
    func checkState() throws {
        guard let core = driver?.core else { return }

        let index = Int(core.store.appliedIndex.rawValue)
        try demand(index < states.count, "applied \(index), but only \(states.count - 1) entries were ever applied")
        let expected = states[index]
        try demand(core.store.currentRevision == expected.revision, "revision \(core.store.currentRevision)")
        try demand(core.store.compactRevision == expected.compacted, "compacted \(core.store.compactRevision)")

        for revision in Set([expected.revision, max(1, expected.compacted)]).sorted() {
            let rows = try Self.rows(core.store, at: revision)
            let known = expected.keys(Bytes([0]), Bytes([0]), at: revision)
            var proto = PlainMessage()
            for key in known { proto.message(2, expected.live(key, at: revision)!.encoded(key).array) }
            try demand(rows == proto.bytes, "the keys at revision \(revision), entry \(index)")
        }

        if let hash = hashes[index] {
            try demand(hash == core.store.stateHash, "the state's hash at entry \(index)")
        }
        hashes[index] = core.store.stateHash

        try checkLeases(core, expected)
        let published = core.stateMachine.published.withLock { $0 }
        try demand(Set(published.alarms) == expected.alarms, "alarms \(published.alarms)")
        let own = published.members.first
        try demand(
            own?.name == expected.memberName && own?.clientURLs == expected.memberURLs, "members \(published.members)")
    }

    private func checkLeases(_ core: MemberParts, _ expected: ReferenceModel) throws {
        core.lessor.checkInvariants()
        let records = core.lessor.records()
        try demand(records.map(\.id.rawValue) == expected.leases.keys.sorted(), "leases \(records)")
        for record in records {
            let lease = expected.leases[record.id.rawValue]
            try demand(
                lease?.ttlSeconds == record.ttlSeconds && lease?.remainingSeconds == record.remainingSeconds,
                "\(record) is not \(String(describing: lease))")
            try demand(
                core.lessor.keys(of: record.id) == expected.keys(ofLease: record.id.rawValue),
                "keys of lease \(record.id.rawValue)")
        }
    }

    static func rows(_ store: Store, at revision: Int64) throws -> [UInt8] {
        let reader = try store.makeReader()
        var bytes: [UInt8] = []
        try RangeQuery.with(key: Bytes([0]), end: Bytes([0])) { (query) throws(StoreError) in
            query.revision = revision
            var plan = try reader.plan(query)
            bytes = try Bytes(count: plan.rowBytes) { (buffer) throws(StoreError) in
                try plan.writeAll(into: buffer)
            }.array
        }
        return bytes
    }
}
