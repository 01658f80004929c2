import MartletPrimitives

/// The value of a flag for a moment: RFC 3339, or one of journalctl's common spellings. Source: systemd.time(7).
package struct GivenTime {
    /// Spellings for help texts and errors.
    package static let examples = #""2h ago", "yesterday 20:00", "2026-01-31 20:00" or RFC 3339"#

    /// The beginning of the year 10000.
    private static let secondsMax = 253_402_300_800

    /// Seconds since 1970.
    package let seconds: Int
    /// True if the moment depends on this machine's clock.
    package private(set) var isRelative = false
    /// A sentence that says how a time without a zone was read.
    package private(set) var note: String?

    /// - Parameter flag: The flag's name, for messages.
    package init(_ given: String, flag: String, now: Int) throws(CommandError) {
        let text = given.trimmed
        let subject = "\(flag) \"\(text)\""

        if let exact = UTCTime.parse(text) ?? Self.sinceEpoch(text) {
            seconds = exact
        } else if let age = TimeSpan.age(text) {
            seconds = now - age
            isRelative = true
        } else if let written = WrittenTime(text, now: now) {
            seconds = try Self.moment(of: written, subject: subject)
            isRelative = written.isRelative
            if written.offsetSeconds == nil { note = "\(subject) is read as \(Self.describe(seconds))." }

            // In the morning, 23:00 means last night to a person, but tonight to journalctl.
            guard written.hasDay || seconds <= now else {
                throw .badArguments(
                    "\(subject) is ambiguous, because it is only \(LocalTime.text(now)): write \"yesterday \(text)\" "
                        + "or \"today \(text)\"")
            }
        } else {
            throw .badArguments(
                "\(subject) is no time, or is ambiguous. \(flag) takes a time such as \(Self.examples). A date begins "
                    + "with its year, and a duration needs a unit")
        }
    }

    private static func sinceEpoch(_ text: String) -> Int? {
        guard text.hasPrefix("@"), let seconds = Int(text.dropFirst()), 0..<secondsMax ~= seconds else { return nil }
        return seconds
    }

    private static func moment(of written: WrittenTime, subject: String) throws(CommandError) -> Int {
        if let offset = written.offsetSeconds { return written.shownSeconds - offset }

        var moments = LocalTime.moments(showing: written.shownSeconds)
        guard let first = moments.first else {
            throw .badArguments("\(subject) does not exist here, because the clocks were put forward: add a zone")
        }

        // Abbreviations are not unique in the world, so only those of the local zone count.
        if let name = written.zoneName { moments.removeAll { LocalTime.zoneName($0).lowercased() != name } }
        guard !moments.isEmpty else {
            throw .badArguments(
                "\(subject) has an unknown zone: write the time with 24 hours, and with \(LocalTime.zoneName(first)), "
                    + "UTC or an offset such as +01:00")
        }

        guard moments.count == 1 else {
            let choices = moments.map { LocalTime.text($0) }.joined(separator: " or ")
            throw .badArguments("\(subject) is ambiguous, because the clocks were put back: write \(choices)")
        }
        return moments[0]
    }

    private static func describe(_ seconds: Int) -> String { "\(LocalTime.text(seconds)) (\(UTCTime.text(seconds)))" }
}
