import MartletPrimitives
import MartletRaftCore
import Testing

/// Data-driven tests of quorums, and a comparison with a slow implementation.
@Suite struct QuorumTests {
    @Test(DataFile.needsForeignFolder, arguments: ["majority_commit", "majority_vote", "joint_commit", "joint_vote"])
    func dataDriven(_ name: String) throws {
        let cases = try DataFile.cases("quorum", name)
        #expect(cases.count > 15)
        for item in cases {
            #expect(try run(item) == item.expected, "\(name).txt line \(item.line): \(item.command)")
        }
    }

    private func run(_ item: DataCase) throws -> String {
        let ids = members(item.argument("cfg"))
        let joint = item.argument("cfgj")
        let outgoing = joint == "zero" ? [] : members(joint)
        var order: [MemberID] = []
        for id in ids + outgoing where !order.contains(id) { order.append(id) }

        let values = (item.argument("idx") ?? item.argument("votes") ?? "").split(separator: ",").map(String.init)
        try #require(values.count == order.count)
        let known = Dictionary(uniqueKeysWithValues: zip(order, values).filter { $0.1 != "_" })

        let majority = MajorityQuorum(ids)
        let quorum = JointQuorum(incoming: majority, outgoing: MajorityQuorum(outgoing))
        let swapped = JointQuorum(incoming: quorum.outgoing, outgoing: quorum.incoming)

        if item.command == "vote" {
            let vote: (MemberID) -> Bool? = { known[$0].map { $0 == "y" } }
            let result = joint == nil ? majority.result(vote) : quorum.result(vote)
            #expect(result == swapped.result(vote))
            return [.won: "VoteWon\n", .lost: "VoteLost\n", .pending: "VotePending\n"][result]!
        }

        try #require(item.command == "committed")
        let acknowledged: (MemberID) -> UInt64? = { known[$0].flatMap(UInt64.init) }
        let index = joint == nil ? majority.committed(acknowledged) : quorum.committed(acknowledged)
        #expect(index == swapped.committed(acknowledged))
        let plot = describe(joint == nil ? majority.members : quorum.members, acknowledged)
        return plot + (index == .max ? "∞" : "\(index)") + "\n"
    }

    private func members(_ text: String?) -> [MemberID] {
        (text ?? "").split(separator: ",").compactMap { UInt64($0) }.map { MemberID($0) }
    }

    /// Draws a bar for each voter. Its length is the number of voters with a smaller index.
    private func describe(_ members: [MemberID], _ acknowledged: (MemberID) -> UInt64?) -> String {
        if members.isEmpty { return "<empty majority quorum>" }

        let pad = String(repeating: " ", count: members.count)
        var text = pad + "    idx\n"
        for member in members {
            let index = acknowledged(member) ?? 0
            let smaller = members.count { (acknowledged($0) ?? 0) < index }
            let digits = String(index)
            let column = String(repeating: " ", count: max(0, 5 - digits.count)) + digits
            if acknowledged(member) == nil {
                text += "?" + pad
            } else {
                text += String(repeating: "x", count: smaller) + ">" + pad.dropFirst(smaller)
            }
            text += " \(column)    (id=\(member.rawValue))\n"
        }
        return text
    }

    @Test("a joint quorum decides only what both of its majorities decide")
    func joint() {
        let sets = (0..<16).map { bits in (0..<4).filter { bits >> $0 & 1 == 1 }.map { MemberID(UInt64($0 + 1)) } }

        // Each of four members has one of three responses: none, no or index 1, yes or index 2.
        for answers in 0..<81 {
            func answer(_ member: MemberID) -> Int { answers / [1, 3, 9, 27][Int(member.rawValue) - 1] % 3 }
            for (incoming, outgoing) in sets.flatMap({ one in sets.map { (one, $0) } }) {
                let halves = [incoming, outgoing].filter { !$0.isEmpty }
                func bothHave(_ holds: (Int) -> Bool) -> Bool {
                    halves.allSatisfy { half in 2 * half.count { holds(answer($0)) } > half.count }
                }

                let quorum = JointQuorum(incoming: MajorityQuorum(incoming), outgoing: MajorityQuorum(outgoing))
                let result = quorum.result { answer($0) == 0 ? nil : answer($0) == 2 }
                let isWon = bothHave { $0 == 2 }
                let canBeWon = bothHave { $0 != 1 }
                #expect(result == outcome(isWon: isWon, isLost: !canBeWon))

                var index: UInt64 = 0
                if bothHave({ $0 > 0 }) { index = 1 }
                if isWon { index = 2 }
                if halves.isEmpty { index = .max }
                #expect(quorum.committed { answer($0) == 0 ? nil : UInt64(answer($0)) } == index)
            }
        }
    }

    @Test(arguments: 0..<50 as Range<UInt64>)
    func agreesWithTheDefinition(_ seed: UInt64) {
        var random = PRNG(seed: seed)
        for _ in 0..<100 {
            let members = (0..<random.next(in: 0..<8)).map { _ in MemberID(UInt64(random.next(in: 1..<12))) }
            let quorum = MajorityQuorum(members)
            var indexes: [MemberID: UInt64] = [:]
            var votes: [MemberID: Bool] = [:]
            for id in 1..<12 as Range<UInt64> where !random.chance(oneIn: 4) {
                indexes[MemberID(id)] = UInt64(random.next(in: 0..<6))
                votes[MemberID(id)] = random.chance(oneIn: 2)
            }

            let needed = quorum.members.count / 2 + 1
            let candidates = (0..<6 as Range<UInt64>).filter { index in
                quorum.members.count { (indexes[$0] ?? 0) >= index } >= needed
            }
            #expect(quorum.committed { indexes[$0] } == (quorum.isEmpty ? .max : candidates.max()))

            let yes = quorum.members.count { votes[$0] == true }
            let no = quorum.members.count { votes[$0] == false }
            let won = quorum.isEmpty || yes >= needed
            let lost = !quorum.isEmpty && quorum.members.count - no < needed
            #expect(quorum.result { votes[$0] } == outcome(isWon: won, isLost: lost))
        }
    }

    private func outcome(isWon: Bool, isLost: Bool) -> VoteResult {
        if isWon { return .won }
        if isLost { return .lost }
        return .pending
    }
}
