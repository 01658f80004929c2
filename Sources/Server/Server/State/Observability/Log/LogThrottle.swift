import NIOCore

/// Limits the log lines that clients can cause. In each period there is one line for each subject, and there are at
/// most `linesMax` lines.
struct LogThrottle {
    static let period = TimeAmount.seconds(10)
    static let linesMax = 20

    private var periodEnd = NIODeadline.uptimeNanoseconds(0)
    private var subjects: Set<String> = []
    private var omitted = 0

    /// Returns the number of lines that were omitted before this one, or nil if this one must be omitted too.
    mutating func admit(_ subject: @autoclosure () -> String, now: NIODeadline = .now()) -> Int? {
        if now >= periodEnd {
            periodEnd = now + Self.period
            subjects = []
        }

        guard subjects.count < Self.linesMax, subjects.insert(subject()).inserted else {
            omitted += 1
            return nil
        }

        defer { omitted = 0 }
        return omitted
    }
}
