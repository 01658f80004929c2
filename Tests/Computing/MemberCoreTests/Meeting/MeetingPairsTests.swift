import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import Testing

/// Lets all pairs of members meet that a few commands can make, and checks the two invariants of `Meeting` against the
/// true stories of their data.
@Suite struct MeetingPairsTests {
    /// The decision, whether members look at the URLs from before a restore or a force, and the networks to try.
    private struct Rules {
        var decide: (MemberIntroduction, MemberIntroduction, Meeting.Contact) -> Meeting = {
            Meeting.between($0, and: $1, $2)
        }
        var visitsFormerPeers = true
        /// Whether the first can reach the second, and the second the first.
        var networks: [(Bool, Bool)] = [(true, true), (true, false), (false, true)]
    }

    private enum Fault: Hashable {
        case silentSplit, needlessStop, falseAlarm
    }

    // MARK: The members

    private static func members(_ beginning: Past.Beginning, hasTokens: Bool) -> [RunningMember] {
        let alone = Past(beginning, hasTokens: hasTokens)
        var pasts: [Past] = [alone, alone.grown, alone.grown.grown]
        for start in [alone, alone.grown.grown] {
            for next in start.successors where next.story != alone.grown.story { pasts += [next] + next.successors }
        }
        pasts += alone.successors.dropFirst().map(\.grown.grown)

        // Strangers: installed anew with the same flags, and with others.
        for flags: UInt64 in [1, 2] {
            let stranger = Past(.founded, hasTokens: hasTokens, family: " again \(flags)", flags: flags)
            pasts += [stranger, stranger.grown.grown]
        }

        var all: [RunningMember] = []
        for past in pasts {
            for member in past.cluster.members.prefix(2) {
                all.append(RunningMember(past, member, process: all.count))
                if past.cluster.members.count > 1 {
                    all.append(RunningMember(past, member, leader: MemberID.none, process: all.count))
                }
            }

            let isSimple = past.story.count(where: { $0 != "grown" }) <= 2
            if isSimple { all.append(RunningMember(past, past.cluster.members[0], isClone: true, process: all.count)) }
        }
        return all
    }

    // MARK: Who dials whom

    /// What the two conclude if `caller` can dial `callee`, as `IdentityTurn` runs the visit.
    private struct Visit {
        var atCaller: Meeting?
        var atCallee: Meeting?
        /// The callee's conclusion if it can also dial the caller.
        var afterCallBack: Meeting?

        init(by caller: RunningMember, at callee: RunningMember, _ rules: Rules) {
            let isRecorded = caller.recorded.contains(callee.address)
            guard isRecorded || rules.visitsFormerPeers && caller.past.formerURLs.contains(callee.address) else {
                return
            }

            let isTrusted = caller.past.authority == callee.past.authority && (isRecorded || caller.past.authority == 0)
            atCallee = rules.decide(callee.standing, caller.standing, isTrusted ? .called : .anonymous)
            if !isTrusted, atCallee == .strangers { return }

            let contact = Meeting.Contact.dialled(callee.address, key: callee.member.key, expected: .none)
            atCaller = rules.decide(caller.standing, callee.standing, isTrusted ? contact : .anonymous)

            guard isTrusted, !caller.isClone,
                let peer = caller.standing.cluster.others.first(where: { $0.peerURLs == [callee.address] }),
                peer.key == callee.member.key
            else { return }
            afterCallBack = rules.decide(
                callee.standing, caller.standing, .dialled(caller.address, key: caller.member.key, expected: peer.id))
        }
    }

    // MARK: The truth

    /// Returns whether the hosts suffice for the majorities that both claim. Each leads its own.
    private static func canRunTogether(_ one: RunningMember, _ other: RunningMember) -> Bool {
        func helpers(_ own: RunningMember, _ rival: RunningMember) -> [String] {
            guard own.serves, own.recorded.count > 1 else { return ["none for \(own.address)"] }
            return own.recorded.filter { $0 != own.member.name && $0 != rival.address }
        }
        return one.address != other.address
            && helpers(one, other).contains { helper in helpers(other, one).contains { $0 != helper } }
    }

    private static func isJustified(_ reason: Meeting.Reason, of own: RunningMember, by other: RunningMember) -> Bool {
        let mine = own.past
        let theirs = other.past
        if own.recorded.count == 1 {
            let isSuperseded =
                theirs.story.count > mine.story.count && theirs.story.starts(with: mine.story)
                || theirs.replaced.contains(mine.history)
            let beganAtItsAddress = !mine.bootstrappedAt.isEmpty && other.recorded.contains(mine.bootstrappedAt[0])
            return isSuperseded || beganAtItsAddress && mine.story.count == 1
        }

        if reason == .copy { return own.isClone && mine.history == theirs.history }
        let wasRemoved = theirs.history == mine.history && theirs.removed.contains(own.member.id)
        return wasRemoved || theirs.ended.contains(mine.history)
    }

    /// The pairs that cannot be told apart, as docs/internals/start.md lists them.
    private static func isLimit(_ one: RunningMember, _ other: RunningMember) -> Bool {
        // Two majorities of the same members, which takes a copy of a member's disk.
        one.past.history == other.past.history && one.recorded.count > 1
            && Set(one.past.cluster.members.map(\.id)) == Set(other.past.cluster.members.map(\.id))
    }

    // MARK: The check

    private static func faults(of one: RunningMember, and other: RunningMember, _ rules: Rules) -> Set<Fault> {
        let there = Visit(by: one, at: other, rules)
        let back = Visit(by: other, at: one, rules)
        var faults: Set<Fault> = []
        for (goesThere, goesBack) in rules.networks {
            var atOne: [Meeting?] = goesThere ? [there.atCaller] : []
            var atOther: [Meeting?] = goesThere ? [there.atCallee] : []
            if goesBack {
                atOne.append(back.atCallee)
                atOther.append(back.atCaller)
            }
            if goesThere, goesBack {
                atOne.append(back.afterCallBack)
                atOther.append(there.afterCallBack)
            }

            var stops = 0
            var reports = 0
            for (own, rival, meetings) in [(one, other, atOne), (other, one, atOther)] {
                for case .givesWay(let reason)? in meetings {
                    stops += 1
                    if !isJustified(reason, of: own, by: rival) { faults.insert(.needlessStop) }
                }
                if meetings.contains(where: { if case .split = $0 { true } else { false } }) { reports += 1 }
            }

            let isKin = one.past.family == other.past.family
            let bothServe = one.serves && other.serves
            let isReached =
                goesThere && (one.recorded + one.past.formerURLs).contains(other.address)
                || goesBack && (other.recorded + other.past.formerURLs).contains(one.address)
            if isKin, bothServe, isReached, stops == 0, reports < 2, !isLimit(one, other) {
                faults.insert(.silentSplit)
            }

            let looksLikeKin = isKin || one.past.cluster.clusterID == other.past.cluster.clusterID
            if reports > 0, !(looksLikeKin && bothServe) { faults.insert(.falseAlarm) }
        }
        return faults
    }

    private static func check(
        _ members: [RunningMember], _ rules: Rules, found: (Fault, RunningMember, RunningMember) -> Void
    ) -> Int {
        var count = 0
        for (position, one) in members.enumerated() {
            for other in members[..<position] where canRunTogether(one, other) {
                count += 1
                for fault in faults(of: one, and: other, rules) { found(fault, one, other) }
            }
        }
        return count
    }

    @Test(arguments: Past.Beginning.allCases, [false, true])
    func noPairSplitsInSilenceOrStopsWithoutNeed(beginning: Past.Beginning, hasTokens: Bool) {
        var faults: [String] = []
        let count = Self.check(Self.members(beginning, hasTokens: hasTokens), Rules()) { fault, one, other in
            if faults.count < 5 { faults.append("\(fault): \(one) and \(other)") }
        }

        #expect(faults == [])
        #expect(count > 5000)
    }

    @Test func peersAreTogetherWhileOneLags() {
        for hasTokens in [false, true] {
            let two = Past(.founded, hasTokens: hasTokens).grown
            let first = two.cluster.members[0]
            let second = two.cluster.members[1]
            let states = [two, two.grown, two.grown.shrunk(by: two.grown.cluster.members[2])]

            for (ahead, behind) in states.flatMap({ state in states.map { (state, $0) } }) {
                for leader in [first.id, second.id, .none] {
                    let one = RunningMember(ahead, first, leader: first.id, process: 1)
                    let other = RunningMember(behind, second, leader: leader, process: 2)
                    // Leaders that differ while the members do are what `IdentityTurn` waits out.
                    if leader == second.id, ahead.cluster.members != behind.cluster.members { continue }
                    for visit in [Visit(by: one, at: other, Rules()), Visit(by: other, at: one, Rules())] {
                        #expect(
                            [visit.atCaller, visit.atCallee, visit.afterCallBack] == [.together, .together, .together])
                    }
                }
            }
        }
    }

    // MARK: It can fail

    /// The four rules by which release 0.5.0 stopped a member with data. It reported no split.
    private static func release05(_ own: MemberIntroduction, _ other: MemberIntroduction, _ contact: Meeting.Contact)
        -> Meeting
    {
        guard case .dialled(let url, let key, let expected) = contact else { return .strangers }

        if !own.cluster.others.isEmpty, let recorded = own.cluster.members.first(where: { $0.peerURLs == [url] }) {
            let isSameMember = own.cluster.sharesHistory(with: other.cluster) && other.cluster.memberID == recorded.id
            if recorded.id == own.cluster.memberID { return isSameMember ? .givesWay(.copy) : .strangers }
            guard key == recorded.key else { return .strangers }
            if isSameMember, other.removed.contains(own.cluster.memberID) { return .givesWay(.removed) }
            return !key.isEmpty && other.ancestors.contains(own.history) ? .givesWay(.superseded) : .strangers
        }

        var claimant = other.cluster
        claimant.memberID = expected
        guard own.isAlone, own.removed.isEmpty, claimant.hasServed, let listed = claimant.own,
            listed.name == own.cluster.own?.name, own.origin == Origin(peerURLs: listed.peerURLs),
            claimant.hasLeader || claimant.owner == own.cluster.owner
        else { return .strangers }
        return .givesWay(.displaced(by: claimant))
    }

    @Test func theRulesOfRelease05Fail() {
        var found: Set<String> = []
        let rules = Rules(decide: Self.release05, visitsFormerPeers: false, networks: [(true, true)])
        _ = Self.check(Self.members(.founded, hasTokens: true), rules) { fault, one, other in
            found.formUnion(["\(fault): \(one) and \(other)", "\(fault): \(other) and \(one)"])
        }

        let three = "founded, grown, grown"
        let known = [
            "silentSplit: a (\(three), restored on a inPlace) and b (\(three), restored on b inPlace)",
            "silentSplit: a (founded, restored on a inPlace) and b (founded, restored on a inPlace, grown, grown)",
            "needlessStop: a (\(three)) and c (\(three), restored on c rehearsed)",
        ]
        #expect(known.filter { !found.contains($0) } == [])

        // Those rules did stop the image of a member that had begun empty.
        #expect(!found.contains("silentSplit: a (founded) and b (\(three))"))
    }
}
