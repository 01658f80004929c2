extension YAMLNode {
    /// An entry of a mapping under the name that it has in JSON: the key `on` has the name `true`.
    package struct Member: Sendable {
        package let name: String
        package let key: YAMLNode
        package let value: YAMLNode
        /// The values that the mapping itself gave for this name earlier. Go's readers silently drop them.
        package fileprivate(set) var replaced: [YAMLNode] = []
    }

    /// The members of a mapping, each name once, with merge keys (`<<`) resolved. Nil for any other node.
    ///
    /// Names are compared by their bytes. As in go-yaml v2, the later of two entries wins, even if it comes from a
    /// merge key; in a list of merged mappings the earlier one wins.
    package func members() throws(SyntaxError) -> [Member]? {
        guard let entries else { return nil }

        var collector = Collector()
        try collector.add(entries, areMerged: false)
        return collector.members
    }

    private struct Collector {
        var members: [Member] = []
        private var slots: [[UInt8]: (index: Int, isMerged: Bool)] = [:]

        mutating func add(_ entries: [Entry], areMerged: Bool) throws(SyntaxError) {
            for (key, value) in entries {
                if case .plain("<<") = key.content {
                    for source in (value.elements ?? [value]).reversed() {
                        guard let merged = source.entries else {
                            throw SyntaxError(position: value.position, message: "<< takes a mapping")
                        }
                        try add(merged, areMerged: true)
                    }
                } else if let name = key.scalar?.name {
                    add(Member(name: name, key: key, value: value), isMerged: areMerged)
                } else {
                    throw SyntaxError(position: key.position, message: "a key must be a string")
                }
            }
        }

        private mutating func add(_ member: Member, isMerged: Bool) {
            let bytes = Array(member.name.utf8)
            guard let slot = slots[bytes] else {
                slots[bytes] = (members.count, isMerged)
                members.append(member)
                return
            }

            // The list is moved, not copied, so that many repetitions cost linear time.
            var member = member
            swap(&member.replaced, &members[slot.index].replaced)
            if !isMerged, !slot.isMerged { member.replaced.append(members[slot.index].value) }
            members[slot.index] = member
            slots[bytes] = (slot.index, isMerged)
        }
    }
}
