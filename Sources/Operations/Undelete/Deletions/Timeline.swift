import MartletBackups
import MartletPrimitives
import RemoteStore

/// A point in a history.
struct Moment {
    let revision: Int64
    /// The time that the source has recorded.
    var seconds: Int?
    /// The time that a `deletionTimestamp` shows.
    var stamp: Int?
}

/// True if a time is before the limit, and comes from a clock that was set. Nothing is before a missing limit.
package func isKnown(_ seconds: Int, toBeBefore limit: Int?) -> Bool {
    let year2000 = 946_684_800
    return seconds >= year2000 && seconds < (limit ?? 0)
}

/// Judges whether a pause lies between two moments, also in a source without times.
///
/// A tool sends its deletions one after the other, so a pause ends what one command did. Without recorded times, the
/// evidence is what Kubernetes wrote in between: above all the Leases, which their holders renew every few seconds.
struct Timeline {
    /// The namespace controller waits this long before it empties a namespace, so its deletions never extend a
    /// command's.
    private static let pauseSeconds = 5
    /// Without any clock, a distance of more than this many revisions counts as a pause.
    private static let pauseRevisions: Int64 = 20

    /// The renewal of each Lease at which its current span began. Only times of one Lease are compared, because the
    /// clocks of the holders differ.
    private var renewals: [Bytes: (revision: Int64, seconds: Int)] = [:]
    /// The ranges of revisions that took at least `pauseSeconds`. `endPart` sorts them by their last revision.
    private var spans: [ClosedRange<Int64>] = []
    /// The revisions of the creations, by their namespace.
    private var creations: [String?: [Int64]] = [:]

    /// True if the renewals of Leases give a measure of time.
    var hasClock: Bool { !spans.isEmpty }

    mutating func addLease(_ record: KeyRecord) {
        guard record.seconds == nil, let value = record.value, let seconds = ObjectRelations(value.array)?.renewSeconds
        else { return }

        if let last = renewals[record.key], last.revision < record.revision {
            guard abs(seconds - last.seconds) >= Self.pauseSeconds else { return }
            spans.append(last.revision...record.revision)
        }
        renewals[record.key] = (record.revision, seconds)
    }

    /// Adds the creation of an object that no controller made.
    mutating func addCreation(at revision: Int64, in namespace: String?) {
        creations[namespace, default: []].append(revision)
    }

    mutating func endPart() {
        renewals = [:]
        spans.sort { $0.upperBound < $1.upperBound }
        creations = creations.mapValues { $0.sorted() }
    }

    /// True if a pause lies between two moments.
    ///
    /// - Parameter location: The location of the object that was deleted later. Without any clock, a creation in its
    ///   namespace counts as a pause. Pass nil for objects of one application, which a creation does not separate.
    func isPause(from earlier: Moment, to later: Moment, beside location: ObjectLocation? = nil) -> Bool {
        guard earlier.revision < later.revision else { return false }

        if let first = earlier.seconds, let second = later.seconds {
            return abs(second - first) >= Self.pauseSeconds
        }
        if let first = earlier.stamp, let second = later.stamp, abs(second - first) >= Self.pauseSeconds { return true }

        guard hasClock else {
            let near = location.flatMap { creations[$0.namespace] } ?? []
            let next = near.dropFirst(Self.count(of: near) { $0 <= earlier.revision }).first
            let hasCreationBetween = (next ?? .max) < later.revision
            return hasCreationBetween || later.revision - earlier.revision > Self.pauseRevisions
        }

        return spans.dropFirst(Self.count(of: spans) { $0.upperBound <= earlier.revision })
            .lazy.prefix { $0.upperBound < later.revision }.contains { $0.lowerBound > earlier.revision }
    }

    /// Counts the leading elements that meet a condition, by binary search. No later element may meet it.
    private static func count<Element>(of sorted: [Element], while hasTrait: (Element) -> Bool) -> Int {
        var low = 0
        var high = sorted.count
        while low < high {
            let middle = (low + high) / 2
            if hasTrait(sorted[middle]) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
