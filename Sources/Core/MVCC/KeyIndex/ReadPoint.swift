import MartletPrimitives

/// A point in the store's history: after all changes of a revision, or between two of them. The operations of a
/// transaction read between changes.
package struct ReadPoint: Equatable, Sendable {
    package var main: Int64
    /// Changes of revision `main` are visible if their `sub` is below this number; `.max` for all.
    package var subEnd: UInt32

    package init(_ main: Int64, subEnd: UInt32 = .max) {
        self.main = main
        self.subEnd = subEnd
    }

    /// The newest revision that is visible completely. A pin of this revision protects everything that is visible at
    /// the point.
    package var wholeRevision: Int64 { subEnd == .max ? main : main - 1 }

    @inline(__always)
    func sees(_ change: Revision) -> Bool {
        change.main < main || (change.main == main && change.sub < subEnd)
    }
}
