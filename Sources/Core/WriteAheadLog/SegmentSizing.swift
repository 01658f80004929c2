/// Chooses the size of segments, and how much of the old log to retain, from the free space of the file system. With
/// plenty of space, sizes are those of `WALOptions`. On a small or nearly full disk the log stays small. All sizes are
/// in bytes.
struct SegmentSizing {
    /// The size of a segment when space is plentiful; a multiple of 4096.
    let usual: Int
    /// The smallest size that `segment(free:)` returns. A segment is smaller only if the disk has no room for it.
    let least: Int
    /// The space that the log leaves to others, above all to the store, when it reserves a segment in advance.
    let reserve: Int
    private let retained: Int

    init(_ options: WALOptions) {
        usual = Self.rounded(min(options.segmentBytes, WriteAheadLog.segmentBytesMax - 4095))
        least = min(usual, Self.rounded(usual / 16))
        reserve = usual / 8
        retained = options.retainedBytes
    }

    /// Rounds up to a multiple of 4096, at least 4096.
    static func rounded(_ bytes: Int) -> Int { (max(bytes, 1) + 4095) & ~4095 }

    /// The size of the next segment when `free` bytes are free: at most an eighth of them, but not less than `least`.
    func segment(free: Int) -> Int {
        var bytes = usual
        while bytes > least, bytes > free / 8 { bytes = Self.rounded(bytes / 2) }
        return max(bytes, least)
    }

    /// The number of bytes of the old log to retain for lagging followers when `free` bytes are free: at most half of
    /// them.
    func retained(free: Int) -> Int { min(retained, free / 2) }

    /// Returns whether the log should release all the space that it can do without.
    func isScarce(free: Int) -> Bool { free < reserve + 2 * least }
}
