import MartletPrimitives

/// The approximate size of any stretch of the committed log, including the entries that have left memory.
struct LogSizes {
    /// Each mark has the size of all entries through its index, counted from an arbitrary start. Ascending.
    private var marks: [(index: LogIndex, bytes: Int)] = []
    private var totalBytes = 0
    /// The distance between two marks, and so the precision.
    private let strideBytes: Int

    init(strideBytes: Int) { self.strideBytes = strideBytes }

    /// Adds the entries after the last call, which end at `index`.
    mutating func add(bytes: Int, through index: LogIndex) {
        totalBytes += bytes
        if let last = marks.last, totalBytes - last.bytes < strideBytes { return }
        marks.append((index, totalBytes))
    }

    mutating func forget(before index: LogIndex) { marks.removeFirst(max(0, count(through: index) - 1)) }

    /// The size of the entries after `start`, up to and including `end`.
    func bytes(after start: LogIndex, through end: LogIndex) -> Int {
        guard start < end, !marks.isEmpty else { return 0 }
        return marks[max(0, count(through: end) - 1)].bytes - marks[max(0, count(through: start) - 1)].bytes
    }

    /// The number of marks at or before `index`.
    private func count(through index: LogIndex) -> Int {
        var low = 0
        var high = marks.count
        while low < high {
            let middle = (low + high) / 2
            if marks[middle].index <= index {
                low = middle + 1
            } else {
                high = middle
            }
        }
        return low
    }
}
