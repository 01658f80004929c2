import MartletPrimitives

/// Maps log indexes to positions in the segment files, and to terms. The map stays small: it remembers one entry for
/// each stride of a file, and one for each change of term.
///
/// Invariants: `samples` ascend in index, segment and offset. Between two samples, the entries on disk are contiguous
/// and none of them was replaced. `samples` is empty exactly when the log holds no entry.
struct LogMap {
    struct Sample {
        var index: LogIndex
        var sequence: UInt64
        var offset: Int
    }

    /// The index before the first entry of the log.
    private(set) var base: LogIndex
    private(set) var last: LogIndex
    private var baseTerm: Term?
    private var samples: [Sample] = []
    /// The first entry of each run of entries with the same term.
    private var terms: [EntryID] = []

    init(base: EntryID, knowsTerm: Bool) {
        self.base = base.index
        last = base.index
        baseTerm = knowsTerm ? base.term : nil
    }

    /// Adds the entry at `index`, which is after `base` and at most one past `last`. An existing entry at `index` is
    /// replaced, and all entries after it are removed.
    mutating func append(_ index: LogIndex, _ term: Term, sequence: UInt64, offset: Int, stride: Int) {
        let replaces = index <= last
        if replaces { truncate(from: index) }

        last = index
        if terms.last?.term != term { terms.append(EntryID(term: term, index: index)) }

        // The entry needs no sample of its own if a short read from the previous sample reaches it.
        if let sample = samples.last, !replaces, sample.sequence == sequence, offset - sample.offset < stride { return }
        samples.append(Sample(index: index, sequence: sequence, offset: offset))
    }

    /// Removes the entries in segments up to and including `sequence`, and moves `base` to just before the first
    /// remaining entry.
    mutating func drop(through sequence: UInt64) {
        let count = samples.partitionPoint { $0.sequence > sequence }
        if count == 0 { return }

        let newBase = count < samples.count ? LogIndex(samples[count].index.rawValue - 1) : last
        baseTerm = term(at: newBase)
        base = newBase

        samples.removeFirst(count)
        terms.removeFirst(max(0, terms.partitionPoint { $0.index > base } - 1))
        if samples.isEmpty { terms = [] }
    }

    /// The last index whose current entry is in a segment up to `sequence`, or `base` if there is none.
    func lastIndex(through sequence: UInt64) -> LogIndex {
        let next = samples.partitionPoint { $0.sequence > sequence }
        if next == 0 { return base }
        return next < samples.count ? LogIndex(samples[next].index.rawValue - 1) : last
    }

    /// The first entry of each run of entries with the same term. Starts with `base` if its term is known.
    var termRuns: [EntryID] {
        var runs = baseTerm.map { [EntryID(term: $0, index: base)] } ?? []
        for run in terms where run.term != runs.last?.term {
            // The run may have begun with entries that were removed since.
            runs.append(EntryID(term: run.term, index: max(run.index, base.advanced(by: 1))))
        }
        return runs
    }

    /// The size and the last entry of each stretch between two samples of one segment.
    var stretches: [(bytes: Int, end: LogIndex)] {
        zip(samples, samples.dropFirst()).compactMap { sample, next in
            guard sample.sequence == next.sequence else { return nil }
            return (bytes: next.offset - sample.offset, end: next.index.advanced(by: -1))
        }
    }

    func term(at index: LogIndex) -> Term? {
        if index == base { return baseTerm }
        guard index > base, index <= last else { return nil }
        return terms[terms.partitionPoint { $0.index > index } - 1].term
    }

    /// The position from which a reader finds the entry at `index`, which must be in the log. `end` is the first index
    /// that needs another call.
    func position(of index: LogIndex) -> (sample: Sample, end: LogIndex) {
        let next = samples.partitionPoint { $0.index > index }
        return (samples[next - 1], next < samples.count ? samples[next].index : last.advanced(by: 1))
    }

    private mutating func truncate(from index: LogIndex) {
        invariant(index > base, "an entry at or before the log's start was replaced")
        samples.removeLast(samples.count - samples.partitionPoint { $0.index >= index })
        terms.removeLast(terms.count - terms.partitionPoint { $0.index >= index })
    }
}

extension Array {
    /// The index of the first element for which `isBehind` is true. The array must be partitioned: all such elements
    /// are at its end. Takes O(log n).
    fileprivate func partitionPoint(_ isBehind: (Element) -> Bool) -> Int {
        var low = 0
        var high = count
        while low < high {
            let middle = (low + high) / 2
            if isBehind(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
