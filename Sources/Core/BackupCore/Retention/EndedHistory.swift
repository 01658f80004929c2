package import MartletPrimitives
import MartletStateMachine

/// A history that the operator has ended by a restore. Its backups count as the older ones of the restored cluster.
package struct EndedHistory: Equatable, Sendable {
    /// The files of an ended history that the restored cluster looks after.
    struct InheritedFiles {
        let history: UInt64
        var files: [BackupName] = []
        /// The subset of `files` that restores the history's newest state, if the restore stopped before that state.
        /// These files never expire.
        var leftOut: [BackupName] = []
    }

    package let history: UInt64
    /// The branch that has ended. The files of other branches stay.
    package var branch: Branch
    /// The last entry that the history can have had when it was ended.
    package var end: LogIndex
    /// The last entry that the restored cluster has taken over; zero if it has none.
    package var taken = LogIndex.zero

    package init(history: UInt64, branch: Branch, end: LogIndex, taken: LogIndex = .zero) {
        self.history = history
        self.branch = branch
        self.end = end
        self.taken = taken
    }

    /// True if the history has written past its end. The operator has then ended only a clone of it.
    package func livesOn(among names: [BackupName]) -> Bool {
        names.contains { $0.history == history && $0.end.index > end }
    }

    func inheritedFiles(among all: [BackupName], _ doubted: Set<String>) -> InheritedFiles {
        var inherited = InheritedFiles(history: history)
        if livesOn(among: all) { return inherited }

        let names = all.filter { $0.history == history }
        let forked = Set(names.filter { branch.contradicts($0) }.compactMap(\.chain))
        inherited.files = names.filter { name in name.chain.map { !forked.contains($0) } ?? !branch.contradicts(name) }

        guard inherited.files.contains(where: { $0.end.index > taken }) else { return inherited }

        // The restore stopped before the history's end, so these backups may be the only copy of its last changes.
        let sound = inherited.files.filter { !doubted.contains($0.text) }
        let last = sound.filter { $0.kind == .snapshot }.max(by: BackupName.precedes)
        let newest = Set(BackupChain.newestState(among: sound).map(\.text))
        inherited.leftOut = inherited.files.filter {
            $0 == last || $0.end.index > (last?.end.index ?? .zero) || newest.contains($0.text)
        }
        return inherited
    }
}

/// The value in the store's meta table. Its first 8 bytes are the ID of the cluster whose restore wrote it, because a
/// restore by an earlier release copies it unchanged. Each history follows, the nearest first: its ID, the term and the
/// index of its branch, its end, the entry taken, the length of its terms, and those. Numbers have 8 bytes, big-endian.
///
/// Each member records what its own restore knew, so the values of two members may differ.
extension EndedHistory {
    package static let metaKey: Bytes = "restored-ends"
    /// The files of older histories stay until a person removes them.
    static let countMax = 16

    package static func encode(_ list: [EndedHistory], clusterID: UInt64) -> Bytes {
        var bytes = MetaKeys.bigEndian(clusterID)
        for one in list {
            let terms = one.branch.terms.encoded.array
            let numbers = [
                one.history, one.branch.entry.term.rawValue, one.branch.entry.index.rawValue, one.end.rawValue,
                one.taken.rawValue, UInt64(terms.count),
            ]
            bytes += numbers.flatMap(MetaKeys.bigEndian) + terms
        }
        return Bytes(bytes)
    }

    /// Decodes the value of `metaKey`. The list is empty if the value is malformed or belongs to another cluster.
    package static func list(_ value: Bytes?, clusterID: UInt64) -> [EndedHistory] {
        var rest = (value?.array ?? [])[...]
        func number() -> UInt64? {
            guard rest.count >= 8 else { return nil }
            defer { rest = rest.dropFirst(8) }
            return rest.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
        }

        guard number() == clusterID else { return [] }
        var list: [EndedHistory] = []
        while !rest.isEmpty {
            guard let history = number(), let term = number(), let index = number(), let end = number(),
                let taken = number(), let count = number(), count <= rest.count,
                let terms = TermHistory(Bytes(Array(rest.prefix(Int(count)))))
            else { return [] }

            rest = rest.dropFirst(Int(count))
            let branch = Branch(entry: EntryID(term: Term(term), index: LogIndex(index)), terms: terms)
            list.append(EndedHistory(history: history, branch: branch, end: LogIndex(end), taken: LogIndex(taken)))
        }
        return list
    }
}
