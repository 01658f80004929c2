import Glibc

/// The calendar time. It can jump, so durations are measured with the monotonic clock instead.
enum WallClock {
    /// Nanoseconds since 1970.
    static func nanoseconds() -> UInt64 {
        var now = timespec()
        clock_gettime(CLOCK_REALTIME, &now)
        return UInt64(now.tv_sec) * 1_000_000_000 + UInt64(now.tv_nsec)
    }

    /// Writes a time in a format of strftime(3), followed by a point and `decimals` digits of the second.
    static func text(_ nanoseconds: UInt64, format: String, decimals: Int, isLocal: Bool = false) -> String {
        var seconds = time_t(nanoseconds / 1_000_000_000)
        var parts = tm()
        if isLocal { localtime_r(&seconds, &parts) } else { gmtime_r(&seconds, &parts) }

        let whole = String(unsafeUninitializedCapacity: 64) { strftime($0.baseAddress!, $0.count, format, &parts) }
        // The added second keeps the leading zeros.
        return "\(whole).\(String(1_000_000_000 + nanoseconds % 1_000_000_000).dropFirst().prefix(decimals))"
    }
}
