package import MartletPrimitives
package import MartletStateMachine
import Synchronization

/// What one member contributes to a comparison.
package struct MemberHashes: Sendable, Equatable {
    /// Precedes the marks of a copied store on the wire. No entry has the index 0, and all copies send the same hash,
    /// so version 0.3 treats it as a mark on which all members agree.
    private static let copyMark = StateHashMark(index: .zero, hash: 0x636f_7079)

    /// The state hashes, in ascending order of their log indexes.
    package var marks: [StateHashMark]
    /// True if the store is an unconfirmed copy of another member's store; see `StateHashes.areOfCopy`.
    package var isCopy: Bool

    package init(_ marks: [StateHashMark] = [], isCopy: Bool = false) {
        self.marks = marks
        self.isCopy = isCopy
    }

    /// Hashes that were taken from the store of `stateMachine`.
    package init(_ marks: [StateHashMark], of stateMachine: StateMachine) {
        self.init(marks, isCopy: stateMachine.hashes.areOfCopy.load(ordering: .acquiring))
    }

    /// The last entry that the member has applied. Every applied entry adds a mark.
    package var appliedIndex: LogIndex { marks.last?.index ?? .zero }

    /// Returns whether both members have the same hash at all shared indexes; nil if they share no index.
    package func agrees(with other: MemberHashes) -> Bool? {
        var agrees: Bool?
        var position = 0
        for mark in marks {
            while position < other.marks.count, other.marks[position].index < mark.index { position += 1 }
            guard position < other.marks.count, other.marks[position].index == mark.index else { continue }

            if other.marks[position].hash != mark.hash { return false }
            agrees = true
        }
        return agrees
    }

    /// Returns nil for malformed bytes.
    package init?(decoding bytes: Bytes) {
        guard let marks = StateHashMark.decode(bytes) else { return nil }
        let isCopy = marks.first == Self.copyMark
        self.init(isCopy ? Array(marks.dropFirst()) : marks, isCopy: isCopy)
    }

    package var encoded: Bytes {
        StateHashMark.encode(isCopy ? [Self.copyMark] + marks.suffix(StateHashes.marksMax - 1) : marks)
    }
}

extension [MemberID: MemberHashes] {
    package var marks: [MemberID: [StateHashMark]] { mapValues(\.marks) }
    /// The members whose stores were copied from another member and are not confirmed yet (`CopyVerdict`).
    package var copies: [MemberID] { filter(\.value.isCopy).keys.sorted() }
}
