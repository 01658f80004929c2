import Logging
import MartletBackupCore
import MartletDataTransfer
import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import NIOCore
import Synchronization

/// Runs the steps of `StartPlan` on this machine, until the member serves or refuses to start. Each step has three
/// phases: `prepare`, the part that the simulator shares (`MemberStart.execute`), and `complete`. Owner: the
/// `StartThread`.
final class StartSteps {
    /// A member whose store differs can still vote. So it waits only this long for another member's store.
    private static let fetchTimeoutWithStore = TimeAmount.seconds(30)

    private let configuration: ServerConfiguration
    private let lock: DirectoryLock
    private let earlier: RestartState
    private let logger: Logger
    private let options: MemberOptions
    private let start: MemberStart
    private let questions: PeerQuestions
    /// Nil before the first inspection, and while the store's file cannot be opened or is being replaced.
    private var directory: StoreDirectory?
    private var repairAttempt: Bool?

    init(_ configuration: ServerConfiguration, lock: DirectoryLock, after earlier: RestartState, logger: Logger) {
        self.configuration = configuration
        self.lock = lock
        self.earlier = earlier
        self.logger = logger
        options = configuration.makeMemberOptions()
        start = MemberStart(
            options, flags: configuration.startFlags, after: earlier.life, fileSystem: SystemFileSystem())
        questions = PeerQuestions(
            configuration: configuration, tls: earlier.flags.peerTLS, group: earlier.ports.group, logger: logger)
        repairAttempt = earlier.life == .storeDiffers ? false : nil
    }

    /// - Throws: `StartError` or `ConfigurationError`.
    consuming func run(random: inout PRNG) throws -> OpenedMember {
        while true {
            let step: StartStep = start.next()
            report(step)
            switch step {
            case .serve: return try serve(&random)
            case .refuse(let refusal):
                // A CA that was made for this start has signed nothing that is in use.
                if let pki = configuration.pki, pki.isNew, earlier.life == .none { pki.discard() }
                throw StartError(refusal, configuration.remedies)
            default:
                try prepare(step)
                try start.execute(step, random: &random)
                try complete(step)
            }
        }
    }

    // MARK: Steps

    /// Writes the files that must exist before a step runs. The repair note counts the repairs, so it is written before
    /// the log changes. Otherwise a disk that cannot store the note would be repaired without limit.
    private func prepare(_ step: StartStep) throws {
        switch step {
        case .replaceLog(let cluster, _), .moveAside(let cluster?, _): try note(cluster, countsRepair: true)
        // The flags may not lead to this cluster, and the next start must find it again.
        case .join(let cluster, recovers: true):
            try configuration.lostLog.beginRecovery(wasEmpty: true)
            try note(cluster, countsRepair: false)
        // The other hosts may be forced too. Without the former peers' URLs, no member would dial another and notice
        // the split.
        case .force:
            let urls: [String] = start.facts.known?.others.flatMap(\.peerURLs) ?? []
            try FormerPeers.add(urls, in: configuration.directory.log, SystemFileSystem())
        default: break
        }
    }

    private func complete(_ step: StartStep) throws {
        let configuration = configuration
        let logger = logger

        switch step {
        case .settleLayout:
            start.facts.layout = try EtcdTakeover.settle(configuration, logger: logger)
        case .convert:
            try StartThread.wait { try await EtcdTakeover.run(configuration, logger: logger) }
            start.facts.layout = .ours
        case .installSnapshot:
            try SnapshotInstall.publish(in: configuration.layout.snap, SystemFileSystem())
            logger.info("applied snapshot", metadata: earlier.snapshotFields)
        case .look: try inspect()
        case .ask(let question): try ask(question)
        case .fetchStore(let reason, let isUsable):
            directory = nil
            let patience: TimeAmount? = isUsable ? Self.fetchTimeoutWithStore : nil
            repairAttempt = try StartThread.wait { [ports = earlier.ports, tls = earlier.flags.peerTLS] in
                // Health probes need responses while the store is fetched.
                try await ports.listen()
                return try await StoreRepair(configuration, logger: logger)
                    .run(reason: reason, patience: patience, tls: tls, ports)
            }
        case .moveAside: try moveStoreAside()
        // The note is removed last. As long as it exists, an interrupted start waits for the old cluster again.
        case .beginAnew: try RepairNote.remove(configuration)
        case .ignoreForce(let reason): earlier.ports.metrics.start.noteIgnoredForce(because: reason.text)
        default: break
        }
    }

    private func inspect() throws {
        let wasDamaged: Bool = DamageMarker(configuration).isSet
        var backend: Result<any Backend, StartError>
        do throws(StartError) {
            let opened: StoreDirectory = if let directory { directory } else { try open(wasDamaged: wasDamaged) }
            directory = opened
            backend = .success(opened.backend)
        } catch { backend = .failure(error) }

        let note = RepairNote(reading: configuration)
        try start.inspect(
            at: backend, verifiesAll: wasDamaged, noted: note?.membership, allowsRepair: note?.allowsRepair ?? true)
    }

    private func open(wasDamaged: Bool) throws(StartError) -> StoreDirectory {
        if wasDamaged {
            logger.warning("verifying the whole store, because an earlier run found damage in it")
            configuration.directory.linkEarlierPaths()
        }
        return try StoreDirectory.open(configuration, lock: lock, checksAllPages: wasDamaged)
    }

    private func ask(_ question: StartQuestion) throws {
        let questions: PeerQuestions = questions
        switch (question, start.facts.peers.proposed, start.facts.known) {
        case (.namedPeers, let proposed?, _):
            let wait = BootstrapWait(proposed: proposed, questions: questions, ports: earlier.ports)
            start.facts.peers.named = try StartThread.wait { try await wait.run() }
        case (.namedPeers, nil, _):
            let (proposed, responses) = try StartThread.wait { try await questions.askNamedPeers() }
            start.facts.peers.proposed = proposed
            start.facts.peers.named = responses
        case (.callers, let proposed?, _):
            start.facts.peers.callers = try StartThread.wait { try await questions.askCallers(as: proposed) }
        case (.ownAddress, _, let known?): try surveyAddress(in: known)
        case (.callers, nil, _), (.ownAddress, _, nil): invariantFailed("the plan asks \(question) too early")
        }
    }

    private func surveyAddress(in known: Membership) throws {
        var own = MemberIntroduction(ofThisProcess: known)
        own.index = start.facts.disk?.storedIndex ?? .zero

        // After a restart for this check, a shorter wait than the running member's could make it restart for ever.
        let timeout: TimeAmount = earlier.life == .none ? PeerQuestions.probeTimeout : PeerQuestions.joinTimeout
        let survey: AddressSurvey = try StartThread.wait { [questions, own] in
            await questions.complete(AddressSurvey(own), timeout: timeout)
        }

        start.facts.peers.note(survey, isLocal: configuration.isLocalPeerURL)
    }

    private func note(_ cluster: Membership, countsRepair: Bool) throws {
        var note: RepairNote =
            RepairNote(reading: configuration) ?? RepairNote(clusterID: cluster.clusterID, memberID: cluster.memberID)
        note.membership = cluster
        if countsRepair { note.countRepair() }

        try SystemFileSystem().createDirectoryAndParents(configuration.directory.log)
        try note.write(configuration)
    }

    /// Moves a damaged store aside. An empty store stays, so that it does not overwrite the store that an earlier
    /// repair has moved aside.
    private func moveStoreAside() throws {
        guard directory?.isEmpty != true else { return }
        directory = nil

        let files = SystemFileSystem()
        let layout: DataLayout = configuration.layout
        if try files.exists(layout.store) { try files.rename(layout.store, to: layout.damagedStore) }
        DamageMarker(configuration).clear()
    }

    private func serve(_ random: inout PRNG) throws -> OpenedMember {
        guard let directory else { invariantFailed("the plan serves a store that is not open") }
        for note in directory.notes { logger.warning("\(note)") }

        let core: MemberParts = try start.serve(random: &random)
        DamageMarker(configuration).clear()
        configuration.directory.linkEarlierPaths()
        earlier.ports.metrics.start.noteDisk(wasEmpty: try configuration.lostLog.wasEmpty())

        let ended: [EndedHistory] = EndedHistory.list(
            core.store.meta(EndedHistory.metaKey), clusterID: core.identity.clusterID)
        // A cluster whose history this host has abandoned may still run elsewhere, and must not stop because of this
        // member.
        let restored: [Ancestor] = Ancestor.list(core.store.meta(Ancestor.metaKey)).filter { !$0.isGivenUp }
        return OpenedMember(
            core: core, backend: directory.backend, options: options, repairAttempt: repairAttempt,
            ancestors: restored.map(\.history) + ended.map(\.history),
            isBeside: start.facts.disk?.markers.contains(.beside) == true,
            identity: IdentityTurn.Options(start.facts))
    }

    // MARK: The log

    private func report(_ step: StartStep) {
        logger.debug("start step", metadata: ["step": "\(step.kind.rawValue)"])
        switch step {
        case .replaceLog(_, let reason): logger.error("moved a damaged log aside", metadata: ["reason": "\(reason)"])
        case .moveAside(_, let reason):
            logger.error("moved a damaged store and log aside", metadata: ["reason": "\(reason)"])
        case .beginRecovery(let reason):
            logger.error("the other members know of entries that this one lacks", metadata: ["reason": "\(reason)"])
        case .join(let cluster, recovers: true):
            logger.error(
                """
                the data directory is empty, but the cluster knows this member from before: check \
                that its disk is mounted
                """,
                metadata: ["cluster-id": "\(cluster.clusterID.hex())", "member-id": "\(cluster.memberID)"])
        case .beginAnew:
            logger.warning(
                "none of the members has the old cluster's data: bootstrapping the cluster that the flags name")
        case .ignoreForce(let reason):
            let advice: String = "to force a new cluster, start once without the flag, and then once with it"
            logger.warning(
                "--force-new-cluster is ignored: remove it from the settings",
                metadata: ["reason": "\(reason.text)", "advice": "\(advice)"])
        default: break
        }
    }
}

extension StartStep.ReasonToIgnore {
    fileprivate var text: String {
        switch self {
        case .empty: "the data directory is empty"
        case .alone: "the last start had the flag too or was before a restore, and this member is alone"
        case .clusterMayRun: "the last start had the flag too or was before a restore, and other members may run"
        case .doubt: "the data was restored or damaged, and does not show whether the flag was left on"
        }
    }
}

extension RepairNote {
    fileprivate var membership: Membership {
        get { Membership(clusterID: clusterID, memberID: memberID, bootstrap: bootstrap, members: members) }
        set {
            clusterID = newValue.clusterID
            memberID = newValue.memberID
            bootstrap = newValue.bootstrap
            members = newValue.members
        }
    }
}
