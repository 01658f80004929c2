import MartletPrimitives

/// A time of the form `[WEEKDAY] [DAY] [HH:MM[:SS]] [ZONE]`, with at least a day or a time of day.
struct WrittenTime {
    private static let daySeconds = 86_400
    private static let daysFromToday = ["yesterday": -1, "today": 0, "tomorrow": 1]
    /// The year 1970 began on a Thursday.
    private static let weekdays = ["thursday", "friday", "saturday", "sunday", "monday", "tuesday", "wednesday"]

    /// The date and the time of day, counted as if they were in UTC.
    private(set) var shownSeconds = 0
    /// The zone's distance from UTC; nil for a local time.
    private(set) var offsetSeconds: Int?
    /// The abbreviation that follows a local time, in lower case.
    private(set) var zoneName: String?
    private(set) var hasDay = true
    /// True if the day is counted from today.
    private(set) var isRelative = true

    init?(_ text: String, now: Int) {
        var words = Self.words(of: text.lowercased())[...]
        let weekday = Self.weekdays.firstIndex { $0 == words.first || String($0.prefix(3)) == words.first }
        if weekday != nil { words.removeFirst() }

        guard let first = words.first else { return nil }
        let date = Self.midnight(of: first)
        let days = Self.daysFromToday[first]
        isRelative = date == nil
        hasDay = date != nil || days != nil
        if hasDay { words.removeFirst() }

        let clock = words.first.flatMap(Self.secondsOfDay)
        if clock != nil { words.removeFirst() }
        guard hasDay || clock != nil, words.count <= 1 else { return nil }

        if let zone = words.first {
            offsetSeconds = Self.offsetSeconds(of: zone)
            if offsetSeconds == nil { zoneName = zone }
            guard offsetSeconds != nil || zone.allSatisfy(\.isLetter) else { return nil }
        }

        let today = (now + (offsetSeconds ?? LocalTime.zone(at: now).offsetSeconds)) / Self.daySeconds
        let midnight = date ?? (today + (days ?? 0)) * Self.daySeconds
        guard weekday == nil || weekday == midnight / Self.daySeconds % 7 else { return nil }
        shownSeconds = midnight + (clock ?? 0)
    }

    /// Splits at spaces, and also where ISO 8601 has none: around the time of day in `2026-01-31t20:00+01`.
    private static func words(of text: String) -> [String] {
        var words: [Substring] = []
        for var word in text.split(whereSeparator: \.isWhitespace) {
            let date = word.prefix { $0.isNumber || $0 == "-" }
            if !date.isEmpty, word[date.endIndex...].hasPrefix("t") {
                words.append(date)
                word = word[date.endIndex...].dropFirst()
            }

            let clock = word.prefix { $0.isNumber || $0 == ":" || $0 == "." }
            if clock.contains(":") {
                words.append(clock)
                word = word[clock.endIndex...]
            }
            if !word.isEmpty { words.append(word) }
        }
        return words.map { String($0) }
    }

    /// The year must come first and have four digits, because countries read `01-02-03` in three ways.
    private static func midnight(of word: String) -> Int? {
        let parts = word.split(omittingEmptySubsequences: false) { $0 == "-" || $0 == "/" }
        guard parts.count == 3, let year = number(parts[0], digits: 4...4), let month = number(parts[1], digits: 1...2),
            let day = number(parts[2], digits: 1...2)
        else { return nil }
        return UTCTime.midnight(year: year, month: month, day: day)
    }

    /// A fraction of a second is dropped.
    private static func secondsOfDay(_ word: String) -> Int? {
        var parts = word.split(atByte: ":", omittingEmptySubsequences: false)
        if parts.count == 2 { parts.append("00") }
        guard parts.count == 3, let hour = number(parts[0], digits: 1...2), let minute = number(parts[1]),
            let second = number(parts[2].prefix(beforeByte: ".")), hour < 24, minute < 60, second < 60
        else { return nil }
        return hour * 3600 + minute * 60 + second
    }

    /// Reads `utc`, `+01`, `+0100` or `+01:00`.
    private static func offsetSeconds(of word: String) -> Int? {
        if ["z", "utc", "gmt"].contains(word) { return 0 }
        guard word.hasPrefix("+") || word.hasPrefix("-") else { return nil }

        var rest = word.dropFirst(3)
        if rest.isEmpty { rest = "00" }
        if rest.hasPrefix(":") { rest = rest.dropFirst() }
        guard let hours = number(word.dropFirst().prefix(2)), let minutes = number(rest), hours < 24, minutes < 60
        else { return nil }

        let seconds = hours * 3600 + minutes * 60
        if word.hasPrefix("-") { return -seconds }
        return seconds
    }

    private static func number(_ text: Substring, digits: ClosedRange<Int> = 2...2) -> Int? {
        guard digits ~= text.count, text.allSatisfy(\.isNumber) else { return nil }
        return Int(text)
    }
}
