package import MartletPrimitives

/// Identifies a chain: snapshots of one history, and the incremental files with all entries since the first of them.
package struct ChainID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The sequence number of the chain at its backup location. Unlike a time, it is in order even if a clock is wrong.
    package let number: Int
    /// Tells clusters apart, even if they were bootstrapped with the same flags or restored from the same backup.
    package let history: UInt64

    package init(number: Int, history: UInt64) {
        self.number = number
        self.history = history
    }

    /// - Parameter bootstrap: See `MetaKeys.bootstrap`.
    package static func history(clusterID: UInt64, bootstrap: UInt64) -> UInt64 {
        Ancestor.history(clusterID: clusterID, bootstrap: bootstrap)
    }

    /// The beginning of the names of the chain's files.
    package var prefix: String { "martlet-chain-\(self)-" }

    /// A text that sorts before the names of the chain's files from this entry on, and after the others.
    package func prefix(from first: LogIndex) -> String { prefix + padded(first.rawValue, to: 12) }

    package var description: String { "\(padded(number, to: 6))-\(history.hex(width: 16))" }

    package static func < (a: ChainID, b: ChainID) -> Bool { (a.number, a.history) < (b.number, b.history) }
}

/// The state after an entry.
package struct BackupMoment: Equatable, Sendable, CustomStringConvertible {
    /// The time of data that cannot be dated. Like that of a clock that was never set, it orders nothing.
    package static let unknownSeconds = 0

    package var entry: EntryID
    /// 0 if it is unknown.
    package var revision: Int64
    /// The time, in seconds since 1970.
    package var seconds: Int

    package init(entry: EntryID = .zero, revision: Int64 = 0, seconds: Int) {
        self.entry = entry
        self.revision = revision
        self.seconds = seconds
    }

    package var index: LogIndex { entry.index }
    package var hasTime: Bool { seconds != Self.unknownSeconds }

    /// The order inside a history. The time only tells copies of one state apart.
    package static func precedes(_ a: BackupMoment, _ b: BackupMoment) -> Bool {
        (a.index, a.seconds) < (b.index, b.seconds)
    }

    package var description: String {
        let time = hasTime ? UTCTime.text(seconds) : "an unknown time"
        return revision > 0 ? "revision \(revision) of \(time)" : time
    }
}

/// The name of a file at a backup location. It says all that the server must know, because the server cannot decrypt.
///
///     martlet-MEMBER-TIME-hHISTORY-iINDEX-tTERM-rREVISION.snapshot        a member's own snapshot
///     TIME-hHISTORY-iINDEX-tTERM-rREVISION.snapshot                       a snapshot of the package's timer
///     martlet-chain-NUMBER-HISTORY-FIRST-LAST-tTERM-rREVISION-TIME.KIND   a snapshot, or the changes FIRST to LAST
///
/// Up to version 0.3, the first two end after their time. The name of an encrypted file ends with `.age`.
package struct BackupName: Equatable, Sendable {
    package enum Kind: String, Sendable {
        case snapshot, changes
    }

    package let text: String
    package let kind: Kind
    /// The chain to which the file belongs; nil for a standalone snapshot.
    package let chain: ChainID?
    package let member: MemberID?
    /// The log index of the first entry of an incremental file.
    package let first: LogIndex
    /// The state at the end of the file.
    package var end: BackupMoment
    /// The ID of the cluster's history; a restore starts a new one. Nil for a name from an earlier release, until the
    /// file has been read.
    package var history: UInt64?

    package var isEncrypted: Bool { text.hasSuffix(".age") }
    package var isOfTimer: Bool { chain == nil && member == nil }

    /// Names a member's own snapshot as versions up to 0.3 did.
    package init(member: MemberID, seconds: Int, isEncrypted: Bool) {
        let text = "martlet-\(member)-\(UTCTime.stamp(seconds)).snapshot" + (isEncrypted ? ".age" : "")
        self.init(single: text, member: member, history: nil, end: BackupMoment(seconds: seconds))
    }

    /// Names a member's own snapshot.
    package init(member: MemberID, history: UInt64, end: BackupMoment, isEncrypted: Bool) {
        let text = "martlet-\(member)-\(UTCTime.stamp(end.seconds))" + Self.ending(history, end)
        self.init(single: text + (isEncrypted ? ".age" : ""), member: member, history: history, end: end)
    }

    /// Names a snapshot of the package's timer.
    package init(history: UInt64, end: BackupMoment, milliseconds: Int) {
        let stamp = "\(UTCTime.stamp(end.seconds).dropLast()).\(padded(milliseconds, to: 3))Z"
        self.init(single: stamp + Self.ending(history, end), member: nil, history: history, end: end)
    }

    package init(_ kind: Kind, of chain: ChainID, first: LogIndex, end: BackupMoment, isEncrypted: Bool) {
        let indexes = "\(padded(first.rawValue, to: 12))-\(padded(end.index.rawValue, to: 12))"
        text =
            "martlet-chain-\(chain)-\(indexes)-t\(end.entry.term)-r\(end.revision)-\(UTCTime.stamp(end.seconds))"
            + ".\(kind.rawValue)" + (isEncrypted ? ".age" : "")

        self.kind = kind
        self.chain = chain
        member = nil
        self.first = first
        self.end = end
        history = chain.history
    }

    /// Names the incremental file with these batches, of which there is at least one.
    package init(of batches: [ChangeBatch], in chain: ChainID, isEncrypted: Bool) {
        self.init(
            .changes, of: chain, first: batches[0].entries[0].index, end: batches[batches.count - 1].end,
            isEncrypted: isEncrypted)
    }

    private init(single text: String, member: MemberID?, history: UInt64?, end: BackupMoment) {
        self.text = text
        kind = .snapshot
        chain = nil
        first = .zero
        self.member = member
        self.history = history
        self.end = end
    }

    /// Returns nil if the text is not the name of a backup.
    package init?(_ text: String) {
        guard let name = Self.parse(text), name.text == text else { return nil }
        self = name
    }

    /// The order of the snapshots of one history.
    package static func precedes(_ a: BackupName, _ b: BackupName) -> Bool {
        (a.end.index, a.chain?.number ?? 0, a.text) < (b.end.index, b.chain?.number ?? 0, b.text)
    }

    /// True if the file ends no later than this entry of its history.
    package func precedes(_ entry: EntryID) -> Bool { end.index <= entry.index && end.entry.term <= entry.term }

    private static func ending(_ history: UInt64, _ end: BackupMoment) -> String {
        "-h\(history.hex(width: 16))-i\(end.index.rawValue)-t\(end.entry.term)-r\(end.revision).snapshot"
    }

    /// Parses the words of a snapshot on its own.
    private static func parse(single text: String, _ words: [Substring]) -> BackupName? {
        let member = words.count > 2 && words[0] == "martlet" ? UInt64(words[1], radix: 16).map { MemberID($0) } : nil
        let words = Array(words.dropFirst(member == nil ? 0 : 2))
        guard let stamp = words.first, let seconds = UTCTime.parse(stamp: stamp) else { return nil }
        let isEncrypted = text.hasSuffix(".age")

        if words.count == 1 {
            return member.map { BackupName(member: $0, seconds: seconds, isEncrypted: isEncrypted) }
                ?? BackupName(single: text, member: nil, history: nil, end: BackupMoment(seconds: seconds))
        }

        guard words.count == 5, let history = UInt64(words[1].dropFirst(), radix: 16),
            let index = Int64(words[2].dropFirst()), let term = UInt64(words[3].dropFirst()),
            let revision = Int64(words[4].dropFirst())
        else { return nil }

        let entry = EntryID(term: Term(term), index: LogIndex(UInt64(index)))
        let end = BackupMoment(entry: entry, revision: revision, seconds: seconds)
        return member.map { BackupName(member: $0, history: history, end: end, isEncrypted: isEncrypted) }
            ?? BackupName(single: stamp + ending(history, end), member: nil, history: history, end: end)
    }

    private static func parse(_ text: String) -> BackupName? {
        let isEncrypted = text.hasSuffix(".age")
        let plain = text.dropLast(isEncrypted ? 4 : 0)
        guard let dot = plain.lastIndex(of: "."), let kind = Kind(rawValue: String(plain[dot...].dropFirst())) else {
            return nil
        }

        let words = plain[..<dot].split(separator: "-")
        guard words.count == 9 else { return kind == .snapshot ? parse(single: text, words) : nil }
        guard let seconds = UTCTime.parse(stamp: words[8]) else { return nil }

        // Parsing into signed or narrower types leaves room to increment the numbers without overflow.
        guard let number = Int32(words[2]), let history = UInt64(words[3], radix: 16),
            let first = Int64(words[4]), let last = Int64(words[5]), 0 < first, first <= last,
            let term = UInt64(words[6].dropFirst()), let revision = Int64(words[7].dropFirst())
        else { return nil }

        let entry = EntryID(term: Term(term), index: LogIndex(UInt64(last)))
        return BackupName(
            kind, of: ChainID(number: Int(number), history: history), first: LogIndex(UInt64(first)),
            end: BackupMoment(entry: entry, revision: revision, seconds: seconds), isEncrypted: isEncrypted)
    }
}

/// Pads with zeros, so that a listing shows the files in order.
private func padded(_ number: some BinaryInteger, to width: Int) -> String {
    String(repeating: "0", count: max(0, width - String(number).count)) + String(number)
}
