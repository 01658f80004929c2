import Logging
import MartletBackups
import MartletDataTransfer
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletRaftCore
import MartletSnapshots
import MartletStateMachine
import MartletSystemIO
import MartletTransport
import MartletWriteAheadLog
import NIOCore
import NIOPosix
import Synchronization

/// Replaces the store of a stopped member by another member's image. `RepairRules` makes the decisions.
///
/// The member connects to its peers, takes no part in Raft, and asks one after the other for a snapshot. The old store
/// stays in place until the image is verified and durable, and is then kept as `db.damaged`. After a crash the next
/// start finds the old store or none, and begins again. Any thread.
final class StoreRepair: AbsentMember {
    private static let pollMilliseconds: UInt64 = 50
    private static let askInterval = TimeAmount.milliseconds(500)
    private static let reportInterval = TimeAmount.seconds(10)

    private struct State {
        /// The bytes received of another member's store; nil while no transfer is in progress.
        var receivedBytes: Int?
        /// The reason to end the repair, once the refused image is removed.
        var refusal: StartError?
        var outcome: Result<LogIndex, StartError>?
    }

    private let configuration: ServerConfiguration
    private let rules: RepairRules
    private let note: RepairNote
    private let logger: Logger
    private let state = Mutex(State())

    /// `StartPlan` has already verified the note and the log.
    init(_ configuration: ServerConfiguration, logger: Logger) throws {
        guard let note = RepairNote(reading: configuration), !note.others.isEmpty else {
            throw StartError("the note in \(configuration.directory.log) has changed during the start")
        }
        rules = try RepairRules(logDirectory: configuration.directory.log, SystemFileSystem())
        self.configuration = configuration
        self.note = note
        self.logger = logger
    }

    /// Fetches an image of another member's store, and installs it.
    ///
    /// - Parameter patience: the longest wait for a transfer to begin; nil to wait for ever.
    /// - Returns: false if no transfer has begun in that time. The store is then unchanged.
    func run(reason: String, patience: TimeAmount?, tls: PeerTLS, _ ports: ClientPorts) async throws -> Bool {
        let group = ports.group
        let retained = ports.retained
        retained.repair.withLock { $0 = RepairProgress() }
        defer { retained.repair.withLock { $0 = nil } }
        logger.error("repairing the store from another member", metadata: ["reason": "\(reason)"])

        let files = SystemFileSystem()
        let layout = configuration.layout
        try files.createDirectoryAndParents(layout.snap)
        // If space is short, the damaged store of the previous repair is removed now. This repair would overwrite it
        // anyway.
        if let size = try? files.size(layout.store), try files.freeBytes(layout.snap) < 2 * size {
            try? files.remove(layout.damagedStore)
        }

        let identity = StateMachine.Identity(clusterID: note.clusterID, memberID: note.memberID)
        let peers = try PeerSide.makeNetwork(
            configuration, identity, tls: tls, group: group, seed: .random(in: 0...UInt64.max), delegate: self, logger)
        peers.setMembers(configuration.peerURLs(of: note.members, own: note.memberID))

        let outcome: Result<LogIndex, StartError>?
        do {
            _ = try await PeerSide.start(peers)
            outcome = await fetch(from: peers, patience: patience, retained)
        } catch { outcome = .failure(error) }
        await peers.stop()
        guard let index = try outcome?.get() else { return false }

        do { try install() } catch {
            try? SnapshotInstall.removeLeftover(in: layout.snap, files)
            IncomingStore.noteFailure(in: layout.snap)
            throw error
        }
        logger.warning(
            "repaired the store; check this machine's disk", metadata: ["snapshot-index": "\(index.rawValue)"])
        return true
    }

    /// Asks the peers in turn for their store, until the repair has an outcome. Returns nil after the timeout.
    private func fetch(from peers: PeerNetwork, patience: TimeAmount?, _ retained: RetainedCounters) async -> Result<
        LogIndex, StartError
    >? {
        let start = NIODeadline.now()
        let others = note.others
        var nextAsk = start + .milliseconds(100)
        var nextReport = start + Self.reportInterval
        var turn = 0
        var responses: [String: Logger.MetadataValue] = [:]

        while true {
            try? await Task.pause(for: .milliseconds(Self.pollMilliseconds))
            let current = state.withLock { $0 }
            let now = NIODeadline.now()
            if let outcome = current.outcome { return outcome }

            let obstacle = current.receivedBytes == nil ? IncomingStore.obstacle(configuration.layout) : nil
            retained.repair.withLock {
                $0 = RepairProgress(receivedBytes: current.receivedBytes ?? 0, obstacle: obstacle)
            }
            if now >= nextReport {
                nextReport = now + Self.reportInterval
                if let bytes = current.receivedBytes {
                    logger.info("repairing the store", metadata: ["received-bytes": "\(bytes)"])
                } else if let obstacle {
                    logger.error("the repair waits for its disk", metadata: ["reason": "\(obstacle)"])
                } else {
                    logger.warning("the repair waits for a healthy member to send its store", metadata: responses)
                }
            }

            guard current.receivedBytes == nil, now >= nextAsk else { continue }
            if let patience, now > start + patience { return nil }
            guard obstacle == nil else { continue }

            let member = others[turn % others.count].id
            turn += 1
            do {
                let body = LeaderRequest.pack([Int64(rules.indexMin.rawValue)])
                _ = try await peers.call(
                    to: member, method: PeerCallKind.repair.number, body: body, timeout: .seconds(5))
                responses["\(member)"] = "has agreed"
            } catch { responses["\(member)"] = "\(error.message)" }
            nextAsk = .now() + Self.askInterval
        }
    }

    private func install() throws {
        let files = SystemFileSystem()
        let layout = configuration.layout

        var note = note
        note.countRepair()
        try note.write(configuration)

        if try files.exists(layout.store) { try files.rename(layout.store, to: layout.damagedStore) }
        try SnapshotInstall.publish(in: layout.snap, files)
        DamageMarker(configuration).clear()

        // The new store needs room to grow.
        if try files.freeBytes(layout.snap) < files.size(layout.store) { try? files.remove(layout.damagedStore) }
    }

    private func end(_ outcome: Result<LogIndex, StartError>) { state.withLock { $0.outcome = $0.outcome ?? outcome } }

    // MARK: PeerDelegate

    func needsSnapshot(_ message: Message, from member: MemberID) -> Bool { state.withLock { $0.outcome == nil } }

    func beginSnapshot(_ message: Message, from member: MemberID) throws -> any SnapshotSink {
        let image = try IncomingStore(configuration.layout, for: self)
        state.withLock { $0.receivedBytes = 0 }
        return image
    }

    func wasRemoved() {
        end(.failure(StartError(RestartReason.calledRemovedText)))
    }

    func membersBytes() -> Bytes { MemberList.encode(note.members) }
    var bootstrap: UInt64 { note.bootstrap }
    func hasMember(withKey digest: [UInt8]) -> Bool { note.members.contains { $0.key == digest } }
    func probeBytes(for member: MemberID) -> Bytes {
        ProbeReport.repairing(receivedBytes: state.withLock { $0.receivedBytes ?? 0 }).encoded
    }
    func openSnapshot(for request: Message) throws -> OutgoingSnapshot { throw busy }

    func respond(
        method: UInt32, body: Bytes, from member: MemberID,
        reply: @escaping @Sendable (Result<Bytes, RPCStatus>) -> Void
    ) { reply(.failure(busy)) }

    private var busy: RPCStatus {
        let bytes = state.withLock { $0.receivedBytes ?? 0 }
        return RPCStatus(.unavailable, "the member is repairing its own store, and has received \(bytes) bytes")
    }
}

extension StoreRepair: StoreRecipient {
    func check(_ header: SnapshotHeader, receivedBytes: Int) throws {
        guard header.clusterID == note.clusterID else { throw SnapshotReceiver.SnapshotRefusal.otherCluster }
        state.withLock { $0.receivedBytes = receivedBytes }
    }

    func accept(_ header: SnapshotHeader, meta: inout [MetaChange]) throws {
        let last = EntryID(term: header.appliedTerm, index: header.appliedIndex)
        guard let refusal = rules.accept(&meta, last: last, bootstrap: note.bootstrap) else { return }
        if refusal != .tooOld {
            let reason = refusal.stopReason(configuration.remedies)
            state.withLock { $0.refusal = StartError(reason) }
        }
        throw refusal
    }

    func received(_ status: SnapshotStatus) { end(.success(status.header.appliedIndex)) }

    func abandoned() {
        if let refusal = state.withLock({ $0.refusal }) { end(.failure(refusal)) }
        state.withLock { $0.receivedBytes = nil }
    }
}
