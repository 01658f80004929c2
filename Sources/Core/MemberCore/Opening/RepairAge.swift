/// How long the machine has been running since a repair, over any number of boots.
///
/// Format: the upper 32 bits of `number` are the seconds that had passed at one reading of the machine's uptime, and
/// the lower ones are that reading. 0 stands for no repair. Release 0.4.0 stored the uptime at the repair, and 0.3.0
/// the seconds since 1970, which read as an uptime of an earlier boot.
package struct RepairAge: Equatable, Sendable {
    /// The time between two stored readings. A reboot loses the time since the last one, but each costs a disk write.
    private static let readingIntervalSeconds: Int64 = 3600

    package let number: Int64

    package init(number: Int64) { self.number = number }

    private var uptime: Int64 { number & 0xffff_ffff }

    private func seconds(now: Int64) -> Int64 { (number >> 32) + RepairRules.secondsPassed(since: uptime, now: now) }

    /// Returns whether the repair still counts against the limit. `now` is the machine's uptime in seconds.
    package func counts(now: Int64) -> Bool { number != 0 && seconds(now: now) < RepairRules.periodSeconds }

    /// Returns the value to store now. It changes after a boot, once an hour, and when the repair counts no more.
    package func advanced(to now: Int64) -> RepairAge {
        guard counts(now: now) else { return RepairAge(number: 0) }
        if (uptime..<uptime + Self.readingIntervalSeconds).contains(now) { return self }
        return RepairAge(number: seconds(now: now) << 32 | now)
    }
}
