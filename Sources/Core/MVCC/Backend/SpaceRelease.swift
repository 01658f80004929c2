/// A pass over a store's file that returns the disk space of free pages to the file system. The pass runs in slices
/// (`Backend.releaseSpace`), and the store can be written between them. The file keeps its length and its data, and
/// gets holes. A free page takes disk space again when it is reused.
package struct SpaceRelease: Sendable {
    /// The error of the file system that stopped a pass.
    package struct Failure: Sendable {
        /// The description of the error, for messages.
        package var words: String
        /// True if the file system does not support holes in files.
        package var isUnsupported: Bool

        package init(words: String, isUnsupported: Bool) {
            self.words = words
            self.isUnsupported = isUnsupported
        }
    }

    /// The maximum number of page runs in one slice.
    package static let sliceRunsMax = 256
    /// The maximum number of bytes that one slice returns. The log's syncs wait for the file system meanwhile.
    package static let sliceBytesMax = 32 << 20
    /// The smaller `sliceBytesMax` of a pass that no caller waits for.
    package static let relaxedSliceBytesMax = 4 << 20
    /// The number of empty commits after which the space of all pages that were free before can be returned
    /// (`LMDBBackend.releaseSpace`).
    package static let agingCommits = marginCommits + 1

    /// A page is released only if it has been free for this many commits longer than LMDB requires for reuse.
    package static let marginCommits = 2
    /// The approximate number of pages taken from the list of free pages at once: 16 GiB. Reading them takes 10 ms.
    package static let collectedPagesMax = 4 << 20

    /// True if the pass has nothing more to do.
    package var isFinished = false
    /// The number of bytes returned so far.
    package var releasedBytes = 0
    /// The error that stopped the pass early. Space that was returned before stays free.
    package var failure: Failure?

    package let sliceBytesMax: Int
    /// The number of empty commits still to make, one in each slice.
    package var commitsLeft: Int
    /// The commit whose free pages are in `pages`; nil if LMDB's list must be read.
    package var snapshot: Int?
    package var pages = PageSet(limit: 0)
    /// The first record of LMDB's list whose pages are in `pages`, and the first one that did not fit.
    package var firstRecord = 0
    package var nextRecord: Int?
    package var nextPage = 0

    /// - Parameter agingCommits: The number of empty commits to make first. Without them, the space of recently freed
    ///   pages is not returned. Each commit needs a little disk space.
    /// - Parameter sliceBytesMax: The maximum number of bytes that one slice returns.
    package init(agingCommits: Int, sliceBytesMax: Int = sliceBytesMax) {
        commitsLeft = agingCommits
        self.sliceBytesMax = sliceBytesMax
    }
}

/// A set of page numbers below a limit.
package struct PageSet: Sendable {
    package let limit: Int
    package private(set) var count = 0
    private var words: [UInt64]

    package init(limit: Int) {
        self.limit = limit
        words = Array(repeating: 0, count: (limit + 63) / 64)
    }

    /// Adds a page, which must be below `limit`. Returns false if the set contains it already.
    package mutating func insert(_ page: Int) -> Bool {
        let bit: UInt64 = 1 << UInt64(page & 63)
        guard words[page >> 6] & bit == 0 else { return false }

        words[page >> 6] |= bit
        count += 1
        return true
    }

    /// The first run of consecutive pages at or after `page`; nil if there is none.
    package func run(from page: Int) -> Range<Int>? {
        guard let start = first(from: page, isMember: true) else { return nil }
        return start..<(first(from: start, isMember: false) ?? limit)
    }

    private func first(from page: Int, isMember: Bool) -> Int? {
        var index = page >> 6
        // Ignore the bits below `page`.
        var mask = UInt64.max << UInt64(page & 63)

        while index < words.count {
            let found = (isMember ? words[index] : ~words[index]) & mask
            if found != 0 {
                let candidate = index << 6 + found.trailingZeroBitCount
                return candidate < limit ? candidate : nil
            }

            mask = .max
            index += 1
        }
        return nil
    }
}
