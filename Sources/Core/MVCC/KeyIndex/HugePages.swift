import Glibc

/// Memory straight from the system, in huge pages if it has them. One huge page saves 511 page faults, and most
/// page-table walks.
enum HugePages {
    static let pageBytes = 2 << 20

    /// Allocates `count` pages. Without `isHuge`, only the parts that are used take memory.
    static func allocate(_ count: Int, isHuge: Bool = true) -> UnsafeMutableRawPointer {
        // One page more than needed is mapped, so that the map contains an aligned part of the full size.
        let bytes = count * pageBytes
        let map = mmap(nil, bytes + pageBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
        guard let map, map != MAP_FAILED else { fatalError("out of memory for the key index") }

        // Keep the highest aligned part. It borders on the previous allocation, so the kernel joins the two maps.
        let excess = Int(bitPattern: map) & (pageBytes - 1)
        let start = map + (pageBytes - excess)
        munmap(map, start - map)
        if excess > 0 { munmap(start + bytes, excess) }

        _ = madvise(start, bytes, isHuge ? MADV_HUGEPAGE : MADV_NOHUGEPAGE)
        return start
    }

    /// Frees `count` pages. They may be a part of an allocation.
    static func free(_ start: UnsafeMutableRawPointer, _ count: Int) {
        if count > 0 { munmap(start, count * pageBytes) }
    }
}
