package import MartletIOInterfaces
package import MartletMVCC
package import MartletPrimitives
import MartletStateMachine
import MartletWriteAheadLog

/// One start of a member, in the server and in the simulator alike. It keeps the facts, asks `StartPlan` for the next
/// step, and executes the part of each step that concerns the log, the markers and an open store.
///
/// The caller holds the lock of the data directory, and does the rest of each step. It converts directories, opens and
/// replaces the store's file, maintains the repair note, and asks the peers. Owner: the thread that starts the member.
package final class MemberStart {
    /// Stops a start that loops because a step has no effect. A normal start needs fewer than half as many steps.
    package static let stepsMax = 48

    package var facts = StartFacts()
    private let options: MemberOptions
    private let fileSystem: any FileSystem
    private var steps = 0
    /// The open store and log. They stay open until a step replaces their files.
    private var opening: Opening?
    private var recovery = MemberParts.Recovery()

    package init(
        _ options: MemberOptions, flags: StartFacts.Flags, after previousRun: StartFacts.PreviousRun,
        fileSystem: any FileSystem
    ) {
        self.options = options
        self.fileSystem = fileSystem
        facts.flags = flags
        facts.previousRun = previousRun
        // The first start of this process has dealt with the flag. Since then the cluster may have grown.
        if previousRun != .none, flags.force == .given { facts.flags.force = .settled }
    }

    private var markers: StartMarkers { StartMarkers(in: options.logDirectory, fileSystem) }
    private var lostLog: LostLog { LostLog(in: options.logDirectory, fileSystem) }

    package func next() -> StartStep {
        steps += 1
        return steps > Self.stepsMax ? .refuse(StartRefusal(.noProgress, member: nil)) : StartPlan.next(facts)
    }

    /// Executes `StartStep.look`: opens the store and the log, and records their condition in `facts.disk`.
    ///
    /// - Parameters:
    ///   - backend: the store's file, or the reason why it does not open.
    ///   - verifiesAll: true to read every record of the store, because an earlier run has found damage.
    ///   - noted: the membership in the repair note; nil if the note is missing or cannot be read.
    package func inspect(
        at backend: Result<any Backend, StartError>, verifiesAll: Bool, noted: Membership?, allowsRepair: Bool
    ) throws(StartError) {
        var disk = StartFacts.Disk()
        disk.markers = try orStop { () throws(IOError) in try markers.all() }
        disk.noted = noted

        let note: String = options.logDirectory + "/" + DataLayout.repairNoteName
        if noted == nil { disk.hasUnreadableNote = try orStop { () throws(IOError) in try fileSystem.exists(note) } }
        disk.allowsRepair = allowsRepair
        disk.bootstrappedAt = Origin.peerURLs(in: options.logDirectory, fileSystem)

        do throws(StartError) {
            if opening == nil { opening = try Opening(options, fileSystem, backend.get(), verifiesAll: verifiesAll) }
            try opened.inspect(into: &disk, name: facts.flags.name)
        } catch {
            opening = nil
            disk.store = error.isLossOfStore ? .lost(error.description) : .unusable(error.description)
            Opening.inspectLogAlone(options, fileSystem, into: &disk)
        }
        facts.disk = disk
    }

    /// Does this type's part of a step, and forgets the facts that the step outdates. For `.installSnapshot` and
    /// `.fetchStore`, call it first: it closes the store and the log.
    package func execute(_ step: StartStep, random: inout PRNG) throws(StartError) {
        switch step {
        case .settleLayout, .convert, .look, .ask, .serve, .refuse: return
        case .installSnapshot, .fetchStore:
            try close()
            if facts.previousRun != .none { facts.previousRun = .handled }
        case .found(let cluster):
            try orStop { try Origin.record(cluster.own?.peerURLs ?? [], in: options.logDirectory, fileSystem) }
            try opened.bootstrapCluster(cluster, &random)
            recovery.isFirstStart = true
        case .join(let cluster, let recovers): try join(cluster, recovers: recovers, &random)
        case .replaceLog(let cluster, let reason):
            try opened.replaceLog(for: cluster, &random)
            recovery.lossOfLog = reason
        case .moveAside(_, let reason):
            try close()
            try orStop { () throws(IOError) in try lostLog.moveAside(wasEmpty: hasNoPast) }
            recovery.lossOfLog = reason
            if facts.previousRun != .none { facts.previousRun = .handled }
        case .beginRecovery:
            try orStop { () throws(IOError) in try lostLog.beginRecovery(wasEmpty: hasNoPast) }
            if facts.isDuplicate {
                try orStop { () throws(IOError) in try markers.set(.duplicate) }
            }
            facts.previousRun = .handled
        case .beginAnew:
            try close()
            try orStop { () throws(IOError) in
                try lostLog.moveAside()
                try lostLog.endRecovery()
            }
            facts.previousRun = .handled
        case .giveWay(let marker):
            try orStop { () throws(IOError) in try markers.set(marker) }
            facts.previousRun = .handled
        case .forgetForce: try orStop { () throws(IOError) in try markers.clear(.forced) }
        case .ignoreForce:
            try orStop { () throws(IOError) in try markers.set(.forced) }
            facts.flags.force = .settled
        case .force: try force(&random)
        }

        facts.disk = nil
    }

    /// Executes `StartStep.serve`.
    package func serve(random: inout PRNG) throws(StartError) -> MemberParts {
        defer { opening = nil }
        recovery.firstMembers = facts.joined?.members ?? []
        recovery.origin = facts.origin
        return try opened.makeParts(recovery, &random)
    }

    /// True if the files began on an empty disk, and have had no leader's entry since.
    private var hasNoPast: Bool { facts.disk?.log == .untouched || facts.disk?.log == .waiting }

    private var opened: Opening {
        guard let opening else { invariantFailed("the plan has a step for a store that is not open") }
        return opening
    }

    private func close() throws(StartError) {
        defer { opening = nil }
        try opening?.closeLog()
    }

    private func join(_ cluster: Membership, recovers: Bool, _ random: inout PRNG) throws(StartError) {
        let log: StartFacts.Log? = facts.disk?.log
        if log == .untouched {
            try opened.closeLog()
            try orStop { () throws(IOError) in try lostLog.moveAside(wasEmpty: true) }
        } else if recovers {
            try orStop { () throws(IOError) in try lostLog.beginRecovery(wasEmpty: true) }
        }

        if log != .waiting {
            try opened.createLog(for: cluster, after: .zero, &random)
            recovery.isFirstStart = true
        }
        facts.joined = cluster
    }

    /// Executes `--force-new-cluster`. The marker `forced` is written last, so that a start after a crash repeats the
    /// force instead of treating the flag as left on.
    private func force(_ random: inout PRNG) throws(StartError) {
        recovery.membersForcedOut = try opened.forceNewCluster(&random)
        try orStop { () throws(IOError) in
            try lostLog.endRecovery()
            try Origin.forget(in: options.logDirectory, fileSystem)
            for marker in [StartMarker.displaced, .superseded, .outgrown] { try markers.clear(marker) }
            try markers.set(.forced)
        }
        facts.flags.force = .settled
    }
}
