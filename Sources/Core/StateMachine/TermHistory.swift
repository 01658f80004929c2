package import MartletPrimitives

/// The terms of the applied entries: the first entry of each term, oldest first.
///
/// The history is kept in the store, so every image contains it. The receiver of an image uses it to check that the
/// image continues its own log, even if the sender's log no longer reaches back that far.
package struct TermHistory: Equatable, Sendable {
    /// The maximum number of remembered terms. The oldest are dropped first.
    package static let termsMax = 256
    private static let termBytes = 16

    private var firsts: [EntryID] = []

    package init() {}

    /// Decodes the result of `encoded`. Returns nil if the length is wrong.
    package init?(_ bytes: Bytes) {
        guard bytes.count % Self.termBytes == 0 else { return nil }
        firsts = bytes.withUnsafeBytes { buffer in
            stride(from: 0, to: buffer.count, by: Self.termBytes).map { offset in
                func number(_ offset: Int) -> UInt64 {
                    UInt64(bigEndian: buffer.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
                }
                return EntryID(term: Term(number(offset)), index: LogIndex(number(offset + 8)))
            }
        }
    }

    package var encoded: Bytes {
        Bytes(firsts.flatMap { MetaKeys.bigEndian($0.term.rawValue) + MetaKeys.bigEndian($0.index.rawValue) })
    }

    /// The term of the last applied entry; nil before the first one.
    var lastTerm: Term? { firsts.last?.term }

    /// Notes the first entry of a new term.
    package mutating func append(_ entry: EntryID) {
        if firsts.count == Self.termsMax { firsts.removeFirst() }
        firsts.append(entry)
    }

    /// The term of the entry at `index`, which must be applied; nil when that is not remembered.
    package func term(at index: LogIndex) -> Term? { firsts.last { $0.index <= index }?.term }
}
