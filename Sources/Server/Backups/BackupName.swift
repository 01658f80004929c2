package import Primitives

/// Identifies a chain: snapshots of one history, and the pieces with all entries since the first of them.
package struct ChainID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// Counts the chains of a place. Unlike a time, it is in order also after a wrong clock.
    package let number: Int
    /// Tells clusters apart, also those that were founded with the same flags or restored from the same backup.
    package let history: UInt64

    package init(number: Int, history: UInt64) {
        self.number = number
        self.history = history
    }

    /// - Parameter founding: See `MetaKeys.founding`.
    package static func history(clusterID: UInt64, founding: UInt64) -> UInt64 { clusterID ^ founding }

    package var description: String { "\(padded(number, to: 6))-\(history.hex(width: 16))" }

    package static func < (a: ChainID, b: ChainID) -> Bool { (a.number, a.history) < (b.number, b.history) }
}

/// The state after an entry.
package struct BackupMoment: Equatable, Sendable, CustomStringConvertible {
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

    var index: LogIndex { entry.index }

    package var description: String { (revision > 0 ? "revision \(revision) of " : "") + UTCTime.text(seconds) }
}

/// The name of a file at a place. It says all that the server must know, because the server cannot decrypt.
///
///     martlet-MEMBER-TIME.snapshot                                        a member's own snapshot
///     martlet-chain-NUMBER-HISTORY-FIRST-LAST-tTERM-rREVISION-TIME.KIND   a snapshot, or the changes FIRST to LAST
///     TIME.snapshot                                                       a snapshot of the package's timer
///
/// The name of an encrypted file ends with `.age`.
package struct BackupName: Equatable, Sendable {
    package enum Kind: String, Sendable {
        case snapshot, changes
    }

    package let text: String
    package let kind: Kind
    /// Nil for a snapshot on its own. Its name has only a time, and perhaps a member.
    package let chain: ChainID?
    package let member: MemberID?
    /// The first entry of a piece of changes.
    package let first: LogIndex
    /// The state at the end of the file.
    package var end: BackupMoment
    /// Of a snapshot on its own, once its header was read.
    var clusterID: UInt64?

    package var isEncrypted: Bool { text.hasSuffix(".age") }

    /// Names a member's own snapshot.
    package init(member: MemberID, seconds: Int, isEncrypted: Bool) {
        text = "martlet-\(member)-\(UTCTime.stamp(seconds)).snapshot" + (isEncrypted ? ".age" : "")
        (kind, chain, self.member, first, end) = (.snapshot, nil, member, .zero, BackupMoment(seconds: seconds))
    }

    package init(_ kind: Kind, of chain: ChainID, first: LogIndex, end: BackupMoment, isEncrypted: Bool) {
        let indexes = "\(padded(first.rawValue, to: 12))-\(padded(end.index.rawValue, to: 12))"
        text =
            "martlet-chain-\(chain)-\(indexes)-t\(end.entry.term)-r\(end.revision)-\(UTCTime.stamp(end.seconds))"
            + ".\(kind.rawValue)" + (isEncrypted ? ".age" : "")
        (self.kind, self.chain, member, self.first, self.end) = (kind, chain, nil, first, end)
    }

    private init(timer text: String, seconds: Int) {
        self.text = text
        (kind, chain, member, first, end) = (.snapshot, nil, nil, .zero, BackupMoment(seconds: seconds))
    }

    /// Returns nil if the text is not the name of a backup.
    package init?(_ text: String) {
        guard let name = Self.parse(text), name.text == text else { return nil }
        self = name
    }

    private static func parse(_ text: String) -> BackupName? {
        let isEncrypted = text.hasSuffix(".age")
        let plain = text.dropLast(isEncrypted ? 4 : 0)
        guard let dot = plain.lastIndex(of: "."), let kind = Kind(rawValue: String(plain[dot...].dropFirst())) else {
            return nil
        }
        let words = plain[..<dot].split(separator: "-")
        guard let stamp = words.last, let seconds = UTCTime.parse(stamp: stamp) else { return nil }
        if words.count == 1, kind == .snapshot { return BackupName(timer: text, seconds: seconds) }
        if words.count == 3, let member = UInt64(words[1], radix: 16) {
            return BackupName(member: MemberID(member), seconds: seconds, isEncrypted: isEncrypted)
        }
        // The signed types leave room to count on.
        guard words.count == 9, let number = Int32(words[2]), let history = UInt64(words[3], radix: 16),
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
