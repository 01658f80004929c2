import Glibc
import MartletPrimitives

/// Calendar times as seconds since 1970, and their texts.
package enum UTCTime {
    /// The year 2000. An earlier time comes from a clock that was never set.
    package static let setClockMin = 946_684_800

    /// A time such as `2026-01-31T12:00:00Z`.
    package static func text(_ seconds: Int) -> String {
        var seconds = seconds
        var parts = tm()
        gmtime_r(&seconds, &parts)

        var text = [UInt8](repeating: 0, count: 64)
        let count = strftime(&text, text.count, "%Y-%m-%dT%H:%M:%SZ", &parts)
        return String(decoding: text[..<count], as: UTF8.self)
    }

    /// A time for file names, such as `20260131T120000Z`.
    static func stamp(_ seconds: Int) -> String { text(seconds).filter { $0 != "-" && $0 != ":" } }

    /// Parses a stamp. It may have a fraction of a second, which is dropped.
    static func parse(stamp: Substring) -> Int? {
        guard withoutFraction(stamp.dropFirst(15)) == "Z" else { return nil }
        return wholeSeconds(stamp.prefix(15))
    }

    /// Parses a time of RFC 3339. A fraction of a second is dropped.
    package static func parse(_ text: String) -> Int? {
        let text = String(text.uppercased().map { $0 == " " ? "T" : $0 })
        let local = text.prefix(19)
        guard let seconds = wholeSeconds(local.filter { $0 != "-" && $0 != ":" }[...]),
            Self.text(seconds).dropLast() == local
        else { return nil }

        let zone = withoutFraction(text.dropFirst(19))
        if zone == "Z" { return seconds }

        let numbers = zone.dropFirst().split(separator: ":").compactMap { $0.count == 2 ? UInt8($0) : nil }
        let hasSign = zone.first == "+" || zone.first == "-"
        guard zone.count == 6, hasSign, numbers.count == 2, numbers[0] < 24, numbers[1] < 60 else { return nil }

        let offsetSeconds = Int(numbers[0]) * 3600 + Int(numbers[1]) * 60
        return zone.first == "-" ? seconds + offsetSeconds : seconds - offsetSeconds
    }

    /// Parses a time of RFC 3339, or a duration before `now`, such as `10m ago`.
    package static func parse(_ text: String, now: Int) -> Int? {
        let text = text.trimmed
        guard text.hasSuffix("ago") else { return parse(text) }
        guard let span = GoDuration(String(text.dropLast(3)).filter { $0 != " " }), span.nanoseconds >= 0 else {
            return nil
        }

        return now - Int(span.seconds)
    }

    private static func withoutFraction(_ text: Substring) -> Substring {
        text.first == "." ? text.dropFirst().drop(while: \.isNumber) : text
    }

    /// Parses `20260131T120000`.
    private static func wholeSeconds(_ text: Substring) -> Int? {
        guard let date = Int32(text.prefix(8)), let clock = Int32(text.dropFirst(9).prefix(6)) else { return nil }

        var parts = tm()
        (parts.tm_year, parts.tm_mon, parts.tm_mday) = (date / 10000 - 1900, date / 100 % 100 - 1, date % 100)
        (parts.tm_hour, parts.tm_min, parts.tm_sec) = (clock / 10000, clock / 100 % 100, clock % 100)

        // `timegm` normalises impossible dates, such as 31 February. Formatting the result again detects them.
        let seconds = timegm(&parts)
        return stamp(seconds).dropLast() == text ? seconds : nil
    }
}
