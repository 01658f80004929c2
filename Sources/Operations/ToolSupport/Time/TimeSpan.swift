import MartletPrimitives

/// Reads how long ago something was.
enum TimeSpan {
    /// Months and years have their mean lengths, as in systemd.
    private static let units: [(names: [String], seconds: Double)] = [
        (["s", "sec", "secs", "second", "seconds"], 1),
        (["m", "min", "mins", "minute", "minutes"], 60),
        (["h", "hr", "hrs", "hour", "hours"], 3600),
        (["d", "day", "days"], 86_400),
        (["w", "week", "weeks"], 604_800),
        (["month", "months"], 2_629_800),
        (["y", "year", "years"], 31_557_600),
    ]
    /// About 300 years, like Go's durations.
    private static let secondsMax = 1e10

    /// The seconds of `now`, `12 hours ago`, `-1h30m` or `1d`; nil for a text of another form.
    static func age(_ text: String) -> Int? {
        if text.lowercased() == "now" { return 0 }
        if text.lowercased().hasSuffix("ago") {
            let span = String(text.dropLast(3))
            return seconds(inGoFormat: span.filter { $0 != " " }) ?? seconds(of: span)
        }

        // To journalctl, a plus sign means the future, of which no history exists.
        if text.hasPrefix("+") { return nil }
        if text.hasPrefix("-") { return seconds(of: String(text.dropFirst())) }
        return seconds(inGoFormat: text) ?? seconds(of: text)
    }

    private static func seconds(inGoFormat text: String) -> Int? {
        guard let span = GoDuration(text), span.nanoseconds >= 0 else { return nil }
        return Int(span.seconds)
    }

    private static func seconds(of text: String) -> Int? {
        var rest = text.trimmed[...]
        var total = 0.0
        repeat {
            let number = rest.prefix { "0123456789.".contains($0) }
            rest = rest[number.endIndex...].drop(while: \.isWhitespace)
            let name = rest.prefix(while: \.isLetter)
            rest = rest[name.endIndex...].drop(while: \.isWhitespace)

            // A capital M is a month to journalctl, and a minute to many people.
            guard name != "M", let amount = Double(number),
                let unit = units.first(where: { $0.names.contains(name.lowercased()) })
            else { return nil }
            total += amount * unit.seconds
        } while !rest.isEmpty

        guard total < secondsMax else { return nil }
        return Int(total)
    }
}
