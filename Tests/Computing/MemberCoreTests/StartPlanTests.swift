import MartletMemberCore
import MartletPrimitives
import MartletRepository
import MartletStateMachine
import Testing

/// Tests the next step of a starting member, for all combinations of findings and for single cases.
@Suite struct StartPlanTests {
    private static func cluster(_ count: UInt64, id: UInt64 = 0xc1, served: Bool = true) -> Membership {
        let members = (1...count).map {
            ClusterMember(id: MemberID($0), name: "m\($0)", peerURLs: ["p\($0)"], clientURLs: served ? ["c"] : [])
        }
        return Membership(clusterID: id, memberID: MemberID(1), bootstrap: 7, members: members)
    }

    private static func facts(_ change: (inout StartFacts, inout StartFacts.Disk) -> Void) -> StartFacts {
        var facts = StartFacts()
        var disk = StartFacts.Disk()
        facts.layout = .ours
        facts.flags.name = "m1"
        facts.flags.expectsCallers = true
        change(&facts, &disk)
        facts.disk = disk
        return facts
    }

    private static func step(_ change: (inout StartFacts, inout StartFacts.Disk) -> Void) -> StartStep {
        StartPlan.next(facts(change))
    }

    private static func cause(
        _ change: (inout StartFacts, inout StartFacts.Disk) -> Void
    ) -> StartRefusal.Cause? {
        if case .refuse(let refusal) = step(change) { refusal.cause } else { nil }
    }

    // MARK: All combinations

    private typealias Change = (inout StartFacts) -> Void

    private static let met: StartFacts.PreviousRun = {
        var other = cluster(3, id: 2)
        other.hasLeader = true
        return .met(other)
    }()

    private static func peers(_ change: @escaping (inout StartFacts.Peers) -> Void) -> Change {
        { change(&$0.peers) }
    }

    private static func forcedAndLeftAlone(_ facts: inout StartFacts) {
        facts.disk?.markers.insert(.forced)
        facts.disk?.mayOthersHaveStarted = false
    }

    /// Each list is one finding, with a change for each of its values.
    private static var dimensions: [[Change]] {
        let stores: [StartFacts.Store] = [.empty, .sound, .lost("store"), .unusable("store")]
        let logs: [StartFacts.Log] = [.missing, .waiting, .untouched, .sound, .lost("log"), .unusable("log")]
        let lives: [StartFacts.PreviousRun] = [
            .none, .storeDiffers, .logLost("log"), met, .superseded, .nobodyHasData,
        ]
        let founders = cluster(3, served: false)
        let alone = cluster(1)
        let pair = cluster(2)
        let named = StartFacts.Responses([founders, cluster(3)])
        let other = StartFacts.Responses([cluster(3, id: 2)])
        func markers(_ values: [StartMarker]) -> [Change] {
            [{ _ in }] + values.map { marker in { $0.disk?.markers.insert(marker) } }
        }

        return [
            stores.map { store in { $0.disk?.store = store } },
            logs.map { log in { $0.disk?.log = log } },
            [nil, cluster(1), cluster(3)].map { known in
                { facts in
                    facts.disk?.noted = known
                    facts.disk?.logOwner = founders.owner
                    facts.disk?.bootstrappedAt = ["p1"]
                    facts.flags.clusterID = 2
                    if facts.disk?.store == .sound { facts.disk?.stored = known ?? pair }
                }
            },
            markers([.recovering, .lossAccepted]), markers([.superseded, .displaced]),
            markers([.forced]) + [forcedAndLeftAlone],
            [{ _ in }, { $0.flags.repairs = false }, { $0.disk?.allowsRepair = false }],
            [{ _ in }, { $0.flags.joins = true }],
            StartFacts.Force.allCases.map { force in { $0.flags.force = force } },
            lives.map { life in { $0.previousRun = life } },
            [
                { _ in }, peers { $0.proposed = founders }, peers { $0.proposed = alone },
                peers { ($0.proposed, $0.named) = (founders, named) },
                peers { ($0.proposed, $0.callers) = (alone, .init()) },
                peers { ($0.proposed, $0.callers) = (alone, other) },
                peers { ($0.proposed, $0.callers) = (alone, .init(trouble: "a stranger")) },
            ],
            StartFacts.Reply.allCases.map { reply in peers { $0.ownAddress = reply } },
        ]
    }

    /// Returns whether the step keeps the promises of the start.
    private static func isSafe(_ step: StartStep, _ facts: StartFacts, _ disk: StartFacts.Disk) -> Bool {
        let flags = facts.flags
        let peers = facts.peers
        if disk.store == .unusable("store") || disk.log == .unusable("log") {
            return if case .refuse = step { true } else { false }
        }

        let knowsOfLoss = disk.markers.contains(.recovering) || disk.markers.contains(.lossAccepted)
        let isKnown = (peers.named.clusters + (peers.callers?.clusters ?? [])).contains(where: \.hasServed)
        let isWhole = disk.store == .sound && [.sound, .untouched, .waiting].contains(disk.log)
        let mayRepair = flags.repairs && disk.allowsRepair && flags.force != .given
        let hasOthers = facts.known?.others.isEmpty == false

        switch step {
        case .found(let proposed):
            return disk.store == .empty && [.missing, .untouched].contains(disk.log) && !knowsOfLoss && !isKnown
                && !flags.joins && !hasOthers && (!proposed.others.isEmpty || peers.callers == .init())
        case .join(let cluster, let recovers):
            return disk.store == .empty && (recovers ? flags.repairs : knowsOfLoss || !cluster.hasServed && !isKnown)
        case .serve:
            return isWhole && flags.force != .given && disk.markers.isDisjoint(with: [.displaced, .superseded])
                && facts.previousRun != .superseded
                && facts.previousRun != .logLost("log") && !(hasOthers && peers.ownAddress == .answered)
                && !(facts.previousRun == met && facts.origin != nil)
        case .force:
            return isWhole && flags.force == .given
                && (!disk.markers.contains(.forced) || !disk.mayOthersHaveStarted && !knowsOfLoss)
        case .fetchStore: return mayRepair && hasOthers && disk.log != .lost("log") && disk.log != .missing
        case .replaceLog: return mayRepair && hasOthers && disk.store == .sound && !isWhole
        // Only a store that has never had a leader is moved aside although it is sound.
        case .moveAside: return isWhole ? flags.repairs && disk.log == .untouched && facts.origin != nil : mayRepair
        case .beginRecovery:
            let hasTwin = hasOthers && peers.ownAddress == .answered
            return flags.repairs && isWhole || hasTwin && disk.log == .sound && !knowsOfLoss
        case .beginAnew: return disk.store == .empty && disk.log == .waiting && facts.previousRun == .nobodyHasData
        case .giveWay(.superseded): return facts.previousRun == .superseded
        case .giveWay(let marker): return marker == .displaced && facts.previousRun == met && facts.origin != nil
        case .forgetForce: return flags.force == .absent
        case .ignoreForce:
            let hasLostFolder = disk.log == .lost("log") && disk.noted == nil
            return flags.force == .given && (disk.markers.contains(.forced) || disk.store == .empty || hasLostFolder)
        case .ask(.namedPeers): return peers.proposed == nil
        case .ask(.callers): return peers.callers == nil && peers.proposed != nil
        case .ask(.ownAddress): return peers.ownAddress == .notAsked && facts.known?.own != nil
        case .refuse: return true
        case .settleLayout, .convert, .installSnapshot, .look: return false
        }
    }

    @Test("Every combination of findings has a step that guesses nothing", .longSearch)
    func allCombinations() {
        let dimensions = Self.dimensions
        var unsafe: [String] = []
        var count = 0
        var founded = 0
        var served = 0

        func visit(_ facts: StartFacts, _ depth: Int) {
            guard depth == dimensions.count else {
                for change in dimensions[depth] {
                    var next = facts
                    change(&next)
                    visit(next, depth + 1)
                }
                return
            }

            let step = StartPlan.next(facts)
            count += 1
            if case .found = step { founded += 1 }
            if case .serve = step { served += 1 }
            if !Self.isSafe(step, facts, facts.disk!), unsafe.count < 3 { unsafe.append("\(step): \(facts)") }
        }

        visit(Self.facts { _, _ in }, 0)
        #expect(unsafe == [])
        #expect(count > 1_000_000)
        #expect(founded > 0)
        #expect(served > 0)
    }

    // MARK: Single rows

    @Test func theLayoutAndAReceivedSnapshotComeBeforeTheLook() {
        var facts = StartFacts()
        facts.previousRun = .snapshotReceived
        #expect(StartPlan.next(facts) == .settleLayout)

        facts.layout = .etcd
        #expect(StartPlan.next(facts) == .convert)

        facts.layout = .ours
        #expect(StartPlan.next(facts) == .installSnapshot)

        facts.previousRun = .handled
        #expect(StartPlan.next(facts) == .look)
    }

    private static func stepWithData(_ change: (inout StartFacts, inout StartFacts.Disk) -> Void) -> StartStep {
        step { facts, disk in
            disk.store = .sound
            disk.log = .sound
            disk.stored = cluster(3)
            change(&facts, &disk)
        }
    }

    @Test func aDiskFromBeforeAMoveBeginsToRecoverBeforeItServesOrRefuses() {
        func step(_ reply: StartFacts.Reply, _ markers: Set<StartMarker>) -> StartStep {
            Self.stepWithData { facts, disk in
                disk.markers = markers
                facts.peers.ownAddress = reply
                facts.peers.recordedURLs = ["new"]
                facts.peers.predatesMove = true
            }
        }
        var holder = Self.cluster(3).own
        holder?.peerURLs = ["new"]

        #expect(step(.silent, []).kind == .beginRecovery)
        #expect(step(.answered, []).kind == .beginRecovery)
        #expect(step(.silent, [.recovering]) == .serve)
        #expect(step(.silent, [.lossAccepted]) == .serve)
        #expect(step(.answered, [.recovering]) == .refuse(StartRefusal(.oldMachine, member: holder)))
    }

    @Test func aSoleVoterBeginsNoRecoveryThatNobodyCouldLead() {
        let step = Self.stepWithData { facts, disk in
            disk.stored = Self.cluster(2)
            disk.stored?.members[1].isLearner = true
            facts.peers.ownAddress = .answered
        }
        #expect(step.kind == .refuse)
    }

    @Test func aMemberThatHasMetItsTwinStopsOnlyIfTheTwinStillResponds() {
        func step(_ reply: StartFacts.Reply, predatesMove: Bool = false) -> StartStep {
            Self.stepWithData { facts, _ in
                facts.previousRun = .addressInDoubt(predatesMove: predatesMove)
                facts.peers.ownAddress = reply
            }
        }

        #expect(step(.notAsked) == .ask(.ownAddress))
        #expect(step(.silent) == .serve)
        #expect(step(.answered).kind == .beginRecovery)
        #expect(step(.silent, predatesMove: true).kind == .beginRecovery)
    }

    @Test func aSoleFounderListensUnlessNobodyCanCall() {
        let alone = Self.cluster(1)
        let grown = Self.cluster(3)
        #expect(Self.step { facts, _ in facts.peers.proposed = alone } == .ask(.callers))

        let unreachable = Self.step { facts, _ in
            facts.peers.proposed = alone
            facts.flags.expectsCallers = false
        }
        #expect(unreachable == .found(alone))

        let called = Self.step { facts, _ in
            facts.peers.proposed = alone
            facts.peers.callers = .init([grown])
        }
        #expect(called == .join(grown, recovers: true))
    }

    @Test func aTokenIsRefusedOnAnotherMembersOrHistorysDisk() {
        func cause(name: String, bootstrap: UInt64) -> StartRefusal.Cause? {
            Self.cause { facts, disk in
                disk.store = .sound
                disk.log = .sound
                disk.stored = Self.cluster(1)
                facts.flags.name = name
                facts.flags.tokenBootstrap = bootstrap
            }
        }

        #expect(cause(name: "m2", bootstrap: 7) == .joinOnDisk(of: "m1"))
        #expect(cause(name: "m1", bootstrap: 8) == .tokenOfOtherHistory)
        #expect(cause(name: "m1", bootstrap: 7) == nil)
        #expect(cause(name: "m1", bootstrap: 0) == nil)
    }

    @Test func onlyAMemberThatBeganEmptyIsDisplaced() {
        func step(bootstrappedAt: [String]) -> StartStep {
            Self.step { facts, disk in
                disk.store = .sound
                disk.log = .sound
                disk.stored = Self.cluster(1)
                disk.bootstrappedAt = bootstrappedAt
                facts.previousRun = .met(Self.cluster(3))
            }
        }

        #expect(step(bootstrappedAt: ["p1"]) == .giveWay(.displaced))
        #expect(step(bootstrappedAt: []) == .serve)
    }

    @Test func anOutgrownMemberServesOnlyAfterAForce() {
        func step(_ life: StartFacts.PreviousRun, _ markers: Set<StartMarker>, _ force: StartFacts.Force)
            -> StartStep
        {
            Self.step { facts, disk in
                disk.store = .sound
                disk.log = .sound
                disk.stored = Self.cluster(1)
                disk.markers = markers
                facts.previousRun = life
                facts.flags.force = force
            }
        }

        let refusal = StartRefusal(.outgrown(isForceLeftOn: false), member: Self.cluster(1).own)
        #expect(step(.outgrown, [], .absent) == .giveWay(.outgrown))
        #expect(step(.none, [.outgrown], .absent) == .refuse(refusal))
        #expect(step(.none, [.outgrown], .given) == .force)
        #expect(step(.none, [.beside], .absent) == .serve)
    }

    @Test func aFounderWithoutALeaderBelievesAPartnerThatHasNone() {
        let partner = Self.cluster(2, id: 2)
        let step = Self.step { facts, disk in
            disk.store = .sound
            disk.log = .untouched
            disk.bootstrappedAt = ["p1"]
            disk.stored = Self.cluster(2, served: false)
            facts.previousRun = .met(partner)
        }

        #expect(step == .moveAside(partner, reason: "cluster 2 knows this member from before"))
    }

    @Test func onlyAMemberWithDataSaysThatAnotherHasServed() {
        let founders = Self.cluster(3, id: 2, served: false)
        var empty = Self.cluster(3)
        empty.hasData = false
        let step = Self.step { facts, _ in
            facts.peers.proposed = founders
            facts.peers.named = .init([empty])
        }
        #expect(step == .found(founders))

        #expect(empty.isWithoutData([empty, empty], successor: nil))
        #expect(empty.isWithoutData([empty, founders], successor: 2))
        #expect(!empty.isWithoutData([empty, founders], successor: nil))
        #expect(!empty.isWithoutData([empty], successor: 2))
    }

    @Test func aJoinerWhosePeersAreGoneListensForCallers() {
        func step(callers: StartFacts.Responses?) -> StartStep {
            Self.step { facts, _ in
                facts.flags.joins = true
                facts.peers.proposed = Self.cluster(2)
                facts.peers.callers = callers
            }
        }

        #expect(step(callers: nil) == .ask(.callers))
        #expect(step(callers: .init([Self.cluster(3)])) == .join(Self.cluster(3), recovers: true))
        #expect(step(callers: .init()) == .refuse(StartRefusal(.nobodyResponds(""), member: nil)))
    }

    @Test func anUnreadableNoteFoundsNoCluster() {
        let cause = Self.cause { facts, disk in
            facts.peers.proposed = Self.cluster(3, served: false)
            disk.hasUnreadableNote = true
        }
        #expect(cause == .clusterUnknown)
    }

    @Test func aMemberThatIsLeftAloneWaitsForNoRepair() {
        let cause = Self.cause { _, disk in
            disk.store = .lost("flipped")
            disk.log = .sound
            disk.noted = Self.cluster(1)
        }
        #expect(cause == .loss("flipped", .alone))
    }

    @Test func theRemedyForEncryptedBackupsNamesTheirKey() {
        var remedies = Remedies(dataDirectory: "/data")
        remedies.backupLocation = "/backups"
        #expect(remedies.text(.restore).contains("restore /backups --data-dir /data --replace`"))

        remedies.encryptsBackups = true
        #expect(remedies.text(.restore).contains("restore /backups --identity FILE --data-dir /data --replace`"))
    }

    @Test func aHostThatIsSetUpGetsItsOwnCommands() {
        var remedies = Remedies(dataDirectory: "/data")
        remedies.hasOwnAuthority = true
        remedies.isSetUp = true
        let text = remedies.text(.restoreOrRebuild) + remedies.text(.addMember)
        #expect(text.contains("`martletctl restore`"))
        #expect(text.contains("invite --replace"))
        #expect(!text.contains("--join"))
    }

    @Test("No remedy names a command that the kind of cluster refuses", arguments: [false, true])
    func remedies(hasOwnAuthority: Bool) {
        let own = Self.cluster(1).own
        var remedies = Remedies(dataDirectory: "/data")
        remedies.hasOwnAuthority = hasOwnAuthority
        let all: [Remedy] = [
            .restart, .rebuild(own), .restore, .restoreOrRebuild, .allowRepair(own), .keepOrRebuild(nil),
            .chooseCluster(isForceLeftOn: true), .startOthers, .addMember, .nameCluster, .startAsNewMember,
            .putKeyBack(own), .shrinkFirst, .followRestore(isForceLeftOn: false), .findDataOrBootstrap,
            .putFileBack(own),
            .followDescendant(isForceLeftOn: false),
        ]

        let refused = hasOwnAuthority ? ["member add", "--initial-cluster"] : ["member replace", "--join"]
        for repairs in [false, true] {
            remedies.repairs = repairs
            for text in all.map(remedies.text) { #expect(!refused.contains { text.contains($0) }, "\(text)") }
        }
    }
}
