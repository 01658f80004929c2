import Glibc

/// Formats the times of certificates and tokens, in UTC. An error shows them beside this machine's date, because small
/// machines often start with a wrong clock.
package enum CalendarText {
    /// This machine's date, as a part of a message. The log omits repeated messages, so the text must not change each
    /// second.
    static var ownClock: String { "this machine's clock says \(day(Int64(time(nil))))" }

    package static func day(_ seconds: Int64) -> String { text(seconds, format: "%Y-%m-%d") }

    package static func second(_ seconds: Int64) -> String { text(seconds, format: "%Y-%m-%dT%H:%M:%SZ") }

    private static func text(_ seconds: Int64, format: String) -> String {
        var seconds = time_t(seconds)
        var parts = tm()
        gmtime_r(&seconds, &parts)
        return String(unsafeUninitializedCapacity: 64) { strftime($0.baseAddress!, $0.count, format, &parts) }
    }
}
