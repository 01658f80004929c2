import Glibc

/// Calendar times as seconds since 1970, and their texts in RFC 3339.
package enum UTCTime {
    /// The year 2000. An earlier time comes from a clock that was never set.
    package static let setClockMin = 946_684_800

    /// A time such as `2026-01-31T12:00:00Z`.
    package static func text(_ seconds: Int) -> String { dateAndClock(seconds, separator: "T") + "Z" }

    /// A time such as `2026-01-31T12:00:00.000250Z`.
    package static func preciseText(_ seconds: Int, microseconds: Int) -> String {
        "\(dateAndClock(seconds, separator: "T")).\(padded(microseconds, to: 6))Z"
    }

    /// A date such as `2026-01-31`.
    package static func day(_ seconds: Int) -> String { String(text(seconds).prefix { $0 != "T" }) }

    /// A time for file names, such as `20260131T120000Z`.
    package static func stamp(_ seconds: Int) -> String { text(seconds).filter { $0 != "-" && $0 != ":" } }

    /// A time without its zone.
    package static func dateAndClock(_ seconds: Int, separator: String) -> String {
        var seconds = seconds
        var parts = tm()
        gmtime_r(&seconds, &parts)

        let date = "\(padded(Int(parts.tm_year) + 1900, to: 4))-\(padded(parts.tm_mon + 1))-\(padded(parts.tm_mday))"
        return "\(date)\(separator)\(padded(parts.tm_hour)):\(padded(parts.tm_min)):\(padded(parts.tm_sec))"
    }

    /// Parses a stamp. It may have a fraction of a second, which is dropped.
    package static func parse(stamp: Substring) -> Int? {
        var rest = Array(stamp.utf8)[...]
        guard let seconds = takeTime(from: &rest, form: "########T######"), rest.elementsEqual("Z".utf8) else {
            return nil
        }
        return seconds
    }

    /// Parses a time of RFC 3339. A fraction of a second is dropped.
    package static func parse(_ text: String) -> Int? {
        var rest = Array(text.utf8)[...]
        if rest.count > 10, " t".utf8.contains(rest[10]) { rest[10] = UInt8(ascii: "T") }
        guard let seconds = takeTime(from: &rest, form: "####-##-##T##:##:##"), let sign = rest.popFirst() else {
            return nil
        }
        if rest.isEmpty, "Zz".utf8.contains(sign) { return seconds }

        guard let zone = takeDigits(from: &rest, form: "##:##"), rest.isEmpty, zone / 100 < 24, zone % 100 < 60 else {
            return nil
        }
        let offsetSeconds = zone / 100 * 3600 + zone % 100 * 60
        switch sign {
        case UInt8(ascii: "+"): return seconds - offsetSeconds
        case UInt8(ascii: "-"): return seconds + offsetSeconds
        default: return nil
        }
    }

    /// The beginning of a day; nil if the years 0 to 9999 have no such day.
    package static func midnight(year: Int, month: Int, day: Int) -> Int? {
        guard 0...9999 ~= year, 1...12 ~= month, 1...31 ~= day else { return nil }

        var parts = tm()
        (parts.tm_year, parts.tm_mon, parts.tm_mday) = (Int32(year - 1900), Int32(month - 1), Int32(day))

        // `timegm` moves an impossible date, such as 31 February, into the next month.
        let seconds = timegm(&parts)
        guard parts.tm_mday == day else { return nil }
        return seconds
    }

    /// Reads the 14 digits from the year to the second, and skips a fraction.
    private static func takeTime(from rest: inout ArraySlice<UInt8>, form: String) -> Int? {
        guard let digits = takeDigits(from: &rest, form: form) else { return nil }
        if rest.first == UInt8(ascii: ".") { rest = rest.dropFirst().drop(while: isDigit) }

        let (date, clock) = digits.quotientAndRemainder(dividingBy: 1_000_000)
        let (hour, minute, second) = (clock / 10000, clock / 100 % 100, clock % 100)
        guard hour < 24, minute < 60, second < 60,
            let start = midnight(year: date / 10000, month: date / 100 % 100, day: date % 100)
        else { return nil }
        return start + hour * 3600 + minute * 60 + second
    }

    /// Reads a text of the given form, in which `#` stands for a digit. Returns all digits as one number.
    private static func takeDigits(from rest: inout ArraySlice<UInt8>, form: String) -> Int? {
        var number = 0
        for expected in form.utf8 {
            guard let byte = rest.popFirst() else { return nil }
            if expected == UInt8(ascii: "#") {
                guard isDigit(byte) else { return nil }
                number = number * 10 + Int(byte - UInt8(ascii: "0"))
            } else if byte != expected {
                return nil
            }
        }
        return number
    }

    private static func isDigit(_ byte: UInt8) -> Bool { byte >= UInt8(ascii: "0") && byte <= UInt8(ascii: "9") }

    private static func padded(_ number: some BinaryInteger, to width: Int = 2) -> String {
        let digits = String(number)
        return String(repeating: "0", count: max(0, width - digits.utf8.count)) + digits
    }
}
