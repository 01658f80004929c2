/// A Raft term, which grows with each election. 0 means that there was no election yet. Source: Raft paper, section
/// 5.1.
@frozen @usableFromInline
package struct Term: RawRepresentable, Hashable, Comparable, Sendable {
    @usableFromInline package var rawValue: UInt64
    @inlinable package init(rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable package init(_ rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable package static func < (a: Term, b: Term) -> Bool { a.rawValue < b.rawValue }
    @inlinable package static var zero: Term { Term(0) }
}

/// A position in the Raft log. The first entry has index 1; 0 is the position before it.
@frozen @usableFromInline
package struct LogIndex: RawRepresentable, Hashable, Comparable, Sendable {
    @usableFromInline package var rawValue: UInt64
    @inlinable package init(rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable package init(_ rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable package static func < (a: LogIndex, b: LogIndex) -> Bool { a.rawValue < b.rawValue }
    /// The index `distance` entries later. Traps if the result would be negative.
    @inlinable package func advanced(by distance: Int) -> LogIndex {
        LogIndex(distance >= 0 ? rawValue + UInt64(distance) : rawValue - UInt64(-distance))
    }
    @inlinable package static var zero: LogIndex { LogIndex(0) }
}

/// The ID of a cluster member; 0 means no member.
@frozen @usableFromInline
package struct MemberID: RawRepresentable, Hashable, Comparable, Sendable {
    @usableFromInline package var rawValue: UInt64
    @inlinable package init(rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable package init(_ rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable package static func < (a: MemberID, b: MemberID) -> Bool { a.rawValue < b.rawValue }
    @inlinable package static var none: MemberID { MemberID(0) }
}

/// The ID of a lease; 0 means no lease.
@frozen @usableFromInline
package struct LeaseID: RawRepresentable, Hashable, Comparable, Sendable {
    @usableFromInline package var rawValue: Int64
    @inlinable package init(rawValue: Int64) { self.rawValue = rawValue }
    @inlinable package init(_ rawValue: Int64) { self.rawValue = rawValue }
    @inlinable package static func < (a: LeaseID, b: LeaseID) -> Bool { a.rawValue < b.rawValue }
    @inlinable package static var none: LeaseID { LeaseID(0) }
}

// In messages, numbers are decimal and IDs are hexadecimal, as in etcd.
extension Term: CustomStringConvertible { @usableFromInline package var description: String { String(rawValue) } }
extension LogIndex: CustomStringConvertible { @usableFromInline package var description: String { String(rawValue) } }
extension MemberID: CustomStringConvertible {
    @usableFromInline package var description: String { String(rawValue, radix: 16) }
}
extension LeaseID: CustomStringConvertible {
    @usableFromInline package var description: String { String(UInt64(bitPattern: rawValue), radix: 16) }
}

/// Identifies a change of one key. `main` is the store revision of the request that made the change; the first write of
/// a new store has 2. `sub` is the position among the changes of that request, from 0.
@frozen @usableFromInline
package struct Revision: Hashable, Comparable, Sendable {
    @usableFromInline package var main: Int64
    @usableFromInline package var sub: UInt32
    @inlinable package init(main: Int64, sub: UInt32 = 0) {
        self.main = main
        self.sub = sub
    }
    @inlinable package static func < (a: Revision, b: Revision) -> Bool {
        a.main != b.main ? a.main < b.main : a.sub < b.sub
    }
}
