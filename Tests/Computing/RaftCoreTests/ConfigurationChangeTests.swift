import MartletPrimitives
import MartletRaftCore
import Testing

/// Data-driven tests of membership changes, and rules for any sequence of changes.
@Suite struct ConfigurationChangeTests {
    @Test(
        DataFile.needsForeignFolder,
        arguments: [
            "joint_autoleave", "joint_idempotency", "joint_learners_next", "joint_safety", "simple_idempotency",
            "simple_promote_demote", "simple_safety", "update", "zero",
        ])
    func dataDriven(_ name: String) throws {
        let cases = try DataFile.cases("confchange", name)
        #expect(!cases.isEmpty)

        var tracker = ProgressTracker(inflightMessagesMax: 10, inflightBytesMax: 1000)
        for (position, item) in cases.enumerated() {
            let changer = Changer(tracker: tracker, lastIndex: LogIndex(UInt64(position)))
            let changes = try item.input.split(separator: " ").map(parse)

            var output: String
            do throws(ConfigurationChangeError) {
                switch item.command {
                case "simple": tracker = try changer.simple(changes)
                case "enter-joint":
                    tracker = try changer.enterJoint(autoLeave: item.argument("autoleave") == "true", changes)
                default: tracker = try changer.leaveJoint()
                }
                output = describe(tracker)
            } catch {
                output = "\(error)\n"
            }

            #expect(output == item.expected, "\(name).txt line \(item.line)")
        }
    }

    /// Each history begins with the voters 1 to 3. `v`, `l`, `r` and `u` add a voter or learner, remove, and update.
    @Test(
        "a history of changes ends in these members, or is refused",
        arguments: [
            ("simple l4; simple v4", "voters=(1 2 3 4)"),
            ("simple l3 l5 l6", "voters=(1 2) learners=(3 5 6)"),
            ("simple v3 r7 u2 u8", "voters=(1 2 3)"),
            ("simple v4 r4 l4", "voters=(1 2 3) learners=(4)"),
            ("simple v4 r1", nil),
            ("simple r1; simple r2; simple l3", nil),
            ("enter r1 v4 v5", "voters=(2 3 4 5)&&(1 2 3)"),
            ("enter l1 l4", "voters=(2 3)&&(1 2 3) learners=(4) learners_next=(1)"),
            ("enter l1 l4; leave", "voters=(2 3) learners=(1 4)"),
            ("enter l1 v1 l2 r2; leave", "voters=(1 3)"),
            ("auto r3", "voters=(1 2)&&(1 2 3) autoleave"),
            ("auto r3; leave", "voters=(1 2)"),
            ("enter r1 r2 r3", nil),
            ("enter v4; simple v5", nil),
            ("enter v4; enter v5", nil),
            ("leave", nil),
        ] as [(String, String?)])
    func history(_ history: String, members: String?) throws {
        var tracker: ProgressTracker? = ProgressTracker(inflightMessagesMax: 10, inflightBytesMax: 1000)
        for step in ("simple v1; simple v2; simple v3; " + history).split(separator: ";") {
            let changer = Changer(tracker: try #require(tracker, "only the last step may fail"), lastIndex: .zero)
            let words = step.split(separator: " ")
            let changes = try words.dropFirst().map(parse)
            switch words[0] {
            case "simple": tracker = try? changer.simple(changes)
            case "leave": tracker = try? changer.leaveJoint()
            default: tracker = try? changer.enterJoint(autoLeave: words[0] == "auto", changes)
            }
        }

        #expect(tracker.map { String(describe($0).prefix { $0 != "\n" }) } == members)
    }

    private func parse(_ token: Substring) throws -> ConfigurationChange.Single {
        let steps: [Character: ConfigurationChange.Step] = [
            "v": .addVoter, "l": .addLearner, "r": .removeMember, "u": .updateMember,
        ]
        let step = try #require(token.first.flatMap { steps[$0] })
        return ConfigurationChange.Single(step, MemberID(try #require(UInt64(token.dropFirst()))))
    }

    private func describe(_ tracker: ProgressTracker) -> String {
        func list(_ members: [MemberID]) -> String {
            "(" + members.map { "\($0.rawValue)" }.joined(separator: " ") + ")"
        }

        let state = tracker.configuration.state
        var text = "voters=" + list(state.voters)
        if state.isJoint { text += "&&" + list(state.votersOutgoing) }
        if !state.learners.isEmpty { text += " learners=" + list(state.learners) }
        if !state.learnersNext.isEmpty { text += " learners_next=" + list(state.learnersNext) }
        if state.autoLeave { text += " autoleave" }
        text += "\n"

        for (member, progress) in tracker.listing {
            let kind = ["StateProbe", "StateReplicate", "StateSnapshot"][Int(progress.state.rawValue)]
            text += "\(member.rawValue): \(kind) match=\(progress.match.rawValue) next=\(progress.next.rawValue)"
            text += progress.isLearner ? " learner\n" : "\n"
        }
        return text
    }

    /// Any two quorums of successive configurations share a voter. Source: the thesis, 4.1 and 4.3.
    @Test(arguments: 0..<40 as Range<UInt64>)
    func quorumsOfSuccessiveConfigurationsIntersect(_ seed: UInt64) throws {
        var random = PRNG(seed: seed)
        var tracker = ProgressTracker(inflightMessagesMax: 10, inflightBytesMax: 1000)
        tracker = try Changer(tracker: tracker, lastIndex: .zero).simple([.init(.addVoter, MemberID(1))])

        for _ in 0..<60 {
            let change = randomChange(&random)
            guard let next = try? Changer(tracker: tracker, lastIndex: LogIndex(9)).apply(change) else { continue }

            #expect(next.configuration.state.isConsistent)
            expectIntersection(tracker.configuration.voters, next.configuration.voters)
            tracker = next
        }
    }

    private func randomChange(_ random: inout PRNG) -> ConfigurationChange {
        let steps: [ConfigurationChange.Step] = [.addVoter, .removeMember, .updateMember, .addLearner]
        let changes = (0..<random.next(in: 0..<4)).map { _ in
            ConfigurationChange.Single(steps[random.next(in: 0..<4)], MemberID(UInt64(random.next(in: 0..<7))))
        }
        let transitions: [ConfigurationChange.Transition] = [.automatic, .jointImplicit, .jointExplicit]
        return ConfigurationChange(changes, transition: transitions[random.next(in: 0..<3)])
    }

    private func expectIntersection(_ before: JointQuorum, _ after: JointQuorum) {
        // If a set of voters wins under `before`, its complement must not win under `after`.
        for bits in 0..<128 as Range<UInt64> {
            let inSet: (MemberID) -> Bool? = { bits >> $0.rawValue & 1 == 1 }
            let outside: (MemberID) -> Bool? = { bits >> $0.rawValue & 1 == 0 }
            #expect(before.result(inSet) != .won || after.result(outside) != .won)
        }
    }
}
