import Testing

@testable import RemoteStore

/// Tests the outline that is stored in place of a copy of the last applied manifest.
struct ManifestOutlineTests {
    private struct Generator {
        var state: UInt64

        mutating func below(_ count: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(state >> 33) % count
        }

        mutating func leaf() -> JSONValue {
            let long = JSONValue.string(String(repeating: "\(below(2))", count: 40))
            return [.integer(Int64(below(2))), long, [long, 1], .null][below(4)]
        }

        mutating func mapping(depth: Int) -> JSONValue {
            var members: [String: JSONValue] = [:]
            for key in ["a", "b"] where below(4) > 0 {
                members[key] = depth > 0 && below(3) > 0 ? mapping(depth: depth - 1) : leaf()
            }

            if depth > 0, below(2) == 0 {
                var elements: [JSONValue] = []
                for name in ["x", String(repeating: "y", count: 40)] where below(3) > 0 {
                    elements.append(["name": .string(name), "value": leaf()])
                }
                members["env"] = .array(elements)
            }
            return .object(members)
        }
    }

    @Test("a merge with an outline has the result and the conflicts of a merge with the copy")
    func sameMerge() throws {
        var random = Generator(state: 1)
        for _ in 0..<300 {
            let last = random.mapping(depth: 2)
            let wanted = random.mapping(depth: 2)
            let live = (random.below(2) == 0 ? last : random.mapping(depth: 2)).withoutNulls
            let outline = try JSONValue(parsing: ManifestOutline.bytes(of: last, bytesMax: .max))
            let restored = try #require(ManifestOutline.restore(outline, from: [live, wanted]))

            let exact = ThreeWayMerge(last: last, wanted: wanted, live: live, mergesLists: true)
            let outlined = ThreeWayMerge(last: restored.value, wanted: wanted, live: live, mergesLists: true)

            #expect(outlined.result == exact.result)
            #expect(restored.isComplete)
            #expect(outlined.conflicts.map(\.field) == exact.conflicts.map(\.field))
        }
    }
}
