package import MartletPrimitives

/// What a member tells the others about its backups.
///
/// Format: one byte each, 0 or 1, for `isContinuous` and `hasRecipient`. Release 0.4.0 ends there. Then 4 bytes each,
/// big-endian: the counts of the newest, daily and weekly snapshots, the interval in seconds, and `lagSeconds`. The
/// first count is 0 without a rule. A later release may add bytes.
package struct BackupAnnouncement: Equatable, Sendable {
    package var isContinuous: Bool
    package var hasRecipient: Bool
    /// Nil if the member makes no backups, or if its release does not announce the rule.
    package var rule: RetentionRule?
    /// The lag if it is unusually long, and else 0. The next leader goes on counting from it.
    package var lagSeconds = 0

    /// - Parameter schedule: Nil if the member makes no backups.
    package init(_ schedule: BackupSchedule?, lagSeconds: Int) {
        isContinuous = schedule?.isContinuous ?? false
        hasRecipient = schedule?.isEncrypted ?? false
        rule = schedule?.rule
        self.lagSeconds = lagSeconds
    }

    package init?(decoding bytes: Bytes) {
        let bytes = bytes.array
        guard bytes.count >= 2 else { return nil }
        isContinuous = bytes[0] != 0
        hasRecipient = bytes[1] != 0

        guard bytes.count >= 22 else { return }
        let numbers = stride(from: 2, to: 22, by: 4).map { start in
            bytes[start..<start + 4].reduce(0) { $0 << 8 | Int($1) }
        }
        rule = RetentionRule(numbers: Array(numbers[..<4]))
        lagSeconds = numbers[4]
    }

    package var encoded: Bytes {
        var bytes: [UInt8] = [isContinuous ? 1 : 0, hasRecipient ? 1 : 0]
        for number in (rule?.numbers ?? [0, 0, 0, 0]) + [lagSeconds] {
            withUnsafeBytes(of: UInt32(clamping: number).bigEndian) { bytes += $0 }
        }
        return Bytes(bytes)
    }
}

extension RetentionRule {
    var numbers: [Int] { [counts.newest, counts.daily, counts.weekly, intervalSeconds] }

    init?(numbers: [Int]) {
        guard numbers.count == 4, numbers[0] > 0 else { return nil }
        self.init(.init(newest: numbers[0], daily: numbers[1], weekly: numbers[2]), intervalSeconds: numbers[3])
    }
}
