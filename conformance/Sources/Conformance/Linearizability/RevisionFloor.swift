/// The newest revision that any client had seen at each time. In a linearizable store, a read that begins later has at
/// least that revision, and a write has a higher one.
struct RevisionFloor<Time: Comparable, Source> {
    typealias Sighting = (time: Time, revision: Int64, source: Source)

    /// Both the times and the revisions increase.
    private var steps: [Sighting] = []

    init(_ sightings: [Sighting]) {
        for sighting in sightings.sorted(by: { $0.time < $1.time }) {
            if sighting.revision > steps.last?.revision ?? 0 { steps.append(sighting) }
        }
    }

    func newest(before time: Time) -> Sighting? { steps.prefix(steps.leadingCount { $0.time < time }).last }

    func revision(before time: Time) -> Int64 { newest(before: time)?.revision ?? 0 }
}

extension Array {
    /// The number of elements that meet the condition, by binary search. They must precede all others.
    func leadingCount(where condition: (Element) -> Bool) -> Int {
        var low = 0
        var high = count
        while low < high {
            let middle = (low + high) / 2
            if condition(self[middle]) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
