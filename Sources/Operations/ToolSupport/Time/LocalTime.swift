import Glibc
import MartletPrimitives

/// Times for people, in the zone of this machine or of the variable `TZ`.
package enum LocalTime {
    /// The zone as it is at one moment.
    struct Zone {
        /// The distance from UTC, which is positive in the east.
        let offsetSeconds: Int
        /// An abbreviation such as `CET`, or an offset such as `+03`.
        let name: String
    }

    /// A time such as `2026-01-31 20:00:05 CET`, which `GivenTime` reads back.
    package static func text(_ seconds: Int) -> String { "\(textWithoutZone(seconds)) \(zoneName(seconds))" }

    package static func textWithoutZone(_ seconds: Int) -> String {
        UTCTime.dateAndClock(seconds + zone(at: seconds).offsetSeconds, separator: " ")
    }

    package static func zoneName(_ seconds: Int) -> String { zone(at: seconds).name }

    static func zone(at seconds: Int) -> Zone {
        var seconds = seconds
        var parts = tm()
        guard localtime_r(&seconds, &parts) != nil, let name = parts.tm_zone else {
            return Zone(offsetSeconds: 0, name: "UTC")
        }
        return Zone(offsetSeconds: parts.tm_gmtoff, name: String(cString: name))
    }

    /// The moments at which local clocks show a time, in their order. Where the clocks are changed, there are none or
    /// two.
    ///
    /// - Parameter shown: The date and the time of day, counted as if they were in UTC.
    static func moments(showing shown: Int) -> [Int] {
        let offsets = Set([shown - 86_400, shown + 86_400].map { zone(at: $0).offsetSeconds })
        return offsets.map { shown - $0 }.filter { $0 + zone(at: $0).offsetSeconds == shown }.sorted()
    }
}
