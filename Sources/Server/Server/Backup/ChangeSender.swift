import Backups
import Logging
import Primitives
import StateMachine
import Synchronization

/// Sends the journal's entries to the place while this member leads.
///
/// The members agree on nothing beyond their log. A new leader reads from the names at the place where the newest chain
/// ends. It continues that chain if its journal has that very entry, and begins a new chain otherwise.
final class ChangeSender: @unchecked Sendable {
    // Only the sender's thread uses `place` and the variables.
    /// A follower keeps its entries for this many intervals, and for at least `keptSecondsMin`.
    private static let keptIntervals = 6
    private static let keptSecondsMin = 60
    private static let retryMillisecondsMax = 60_000
    private static let logSecondsMin = 60

    /// The chain that this member adds to; nil while it does not lead. The snapshots go there too.
    let chain = Mutex<ChainID?>(nil)
    private let place: any BackupPlace
    private let settings: BackupSettings
    private let recipients: [AgeRecipient]
    private let logger: Logger
    private let isStopped: Latch
    /// The last entry at the place, and the term in which this member took the chain over.
    private var progress: (chain: ChainID, sent: LogIndex, term: Term)?
    private var lastLogSeconds = 0

    init(_ settings: BackupSettings, recipients: [AgeRecipient], logger: Logger) throws(ConfigurationError) {
        let isStopped = Latch()
        place = try settings.openPlace { isStopped.wait(milliseconds: $0) }
        self.isStopped = isStopped
        self.settings = settings
        self.recipients = recipients
        self.logger = logger
    }

    /// Makes `run` send the last entries and return.
    func stop(_ member: BackedUpMember) {
        isStopped.open()
        member.journal.signal.raise()
    }

    /// - Parameter onChain: Called when this member begins or takes over a chain.
    func run(_ member: BackedUpMember, onChain: () -> Void) {
        var isLastRound = false
        while !isLastRound {
            isLastRound = isStopped.wait(milliseconds: 0)
            var milliseconds = Int(settings.changesIntervalSeconds * 1000)
            do {
                try takeTurn(member, mayTakeOver: !isLastRound, onChain)
            } catch {
                member.metrics.failures.add()
                milliseconds = min(milliseconds, Self.retryMillisecondsMax)
                if abs(UTCTime.now - lastLogSeconds) >= Self.logSecondsMin {
                    lastLogSeconds = UTCTime.now
                    logger.error(
                        "a backup of changes failed",
                        metadata: ["to": "\(settings.place.address)", "error": "\(error)"])
                }
            }
            if !isLastRound { member.journal.signal.wait(milliseconds: milliseconds) }
        }
    }

    private func takeTurn(_ member: BackedUpMember, mayTakeOver: Bool, _ onChain: () -> Void) throws {
        let term = member.leadingTerm
        member.metrics.noteLeading(term != nil, settings, member.journal)
        if let old = progress, old.term != term {
            // The next leader may have started too recently to have these entries.
            defer { leaveChain() }
            try send(member)
        }
        guard let term else {
            let kept = max(Self.keptSecondsMin, Self.keptIntervals * Int(settings.changesIntervalSeconds))
            let (leader, limit) = (member.raft.leader.load(ordering: .relaxed), UTCTime.now - kept)
            // Without another leader, nobody has sent the entries.
            if leader != 0, leader != member.id.rawValue { member.journal.forget { $0.seconds < limit } }
            return
        }
        try send(member)
        guard progress == nil, mayTakeOver else { return }
        try takeOver(member, term: term)
        onChain()
        try send(member)
    }

    private func takeOver(_ member: BackedUpMember, term: Term) throws {
        let history = ChainID.history(
            clusterID: member.state.identity.clusterID, founding: member.state.founding.load(ordering: .acquiring))
        let chains = BackupChain.group(try place.names().compactMap { BackupName($0) })
        // A later leader may have added to the chain during the listing.
        guard member.leadingTerm == term else { return }
        let (id, sent): (ChainID, LogIndex)
        if let own = chains.last(where: { $0.id?.history == history }), let found = own.id,
            member.journal.continues(own.head.entry), member.journal.continues(own.end.entry)
        {
            (id, sent) = (found, own.head.entry.index)
            if own.snapshots.isEmpty { member.metrics.noteChainWithoutSnapshot() }
            logger.info("continuing a chain of backups", metadata: ["chain": "\(id)", "index": "\(sent)"])
        } else {
            (id, sent) = (
                ChainID(number: (chains.last?.id?.number ?? 0) + 1, history: history), member.journal.last.index
            )
            member.metrics.noteChainWithoutSnapshot()
            logger.info("beginning a chain of backups", metadata: ["chain": "\(id)", "index": "\(sent)"])
        }
        progress = (id, sent, term)
        member.journal.forget { $0.entry.index <= sent }
        chain.withLock { $0 = id }
    }

    /// Sends the entries that are in the journal at the call. Leaves the chain if the journal has overflowed.
    private func send(_ member: BackedUpMember) throws {
        let last = member.journal.last.index
        while let now = progress, now.sent < last {
            try member.checkSound()
            guard let batches = member.journal.piece(after: now.sent, through: now.term) else {
                logger.warning("the backlog of changes has overflowed: the next backup begins with a snapshot")
                return leaveChain()
            }
            if batches.isEmpty { return }
            let piece = ChangePiece(chain: now.chain, batches: batches)
            let upload = BackupUpload(piece.name(isEncrypted: !recipients.isEmpty), to: place)
            var file: Bytes? = piece.encoded()
            try upload.write(for: recipients) { file.take() }
            try upload.verify()
            let sent = upload.name.end.entry.index
            progress?.sent = sent
            member.journal.forget { $0.entry.index <= sent }
        }
    }

    private func leaveChain() {
        progress = nil
        chain.withLock { $0 = nil }
    }
}
