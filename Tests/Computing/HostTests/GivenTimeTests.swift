import MartletPrimitives
import MartletToolSupport
import Testing

/// The spellings that need no local zone. A process has only one zone, so `Tests/Undelete/test_times.py` has the rest.
@Suite struct GivenTimeTests {
    /// Noon on 31 January 2026, in UTC.
    private let noon = 1_769_860_800

    @Test(arguments: [
        "2026-01-31T12:00:00Z", "2026-01-31t13:30:00.75+01:30", "2026-01-31 07:00:00-05:00", "2026-01-31T13:00+01",
        "Sat 2026-01-31 12:00 UTC", "2026/1/31 7:00 -0500", " @1769860800\r\n",
    ])
    func aTimeWithItsZoneNeedsNoClock(text: String) throws {
        let time = try GivenTime(text, flag: "--since", now: 0)

        #expect(time.seconds == noon)
        #expect(!time.isRelative)
        #expect(time.note == nil)
    }

    @Test(arguments: [
        ("1h10m ago", 4200), ("1h 10m ago", 4200), ("1500ms", 1), ("0", 0), ("now", 0), ("1d", 86_400),
        ("-90min", 5400), ("12 Hours ago", 43_200), ("1.5 days", 129_600), ("1w 1d ago", 691_200),
        ("yesterday UTC", 129_600), ("11:30Z", 1800), ("today 00:00 +13:00", 3600),
    ])
    func otherTimesCountBackFromNow(text: String, ageSeconds: Int) throws {
        let time = try GivenTime(text, flag: "--since", now: noon)

        #expect(time.seconds == noon - ageSeconds)
        #expect(time.isRelative)
    }

    @Test(arguments: [
        "", "ago", "12", "1M", "+1h", "-10m ago", "1h30", "99999999999999999999d", "@99999999999999", "01/02/2026",
        "26-01-02", "2026-02-30T12:00:00Z", "2026-01-31 24:00", "Mon 2026-01-31", "monday", "2026-01-31 8:00 pm",
        "2026-01-31 12", "2026-01-31 12:00 +1", "23:00 UTC",
    ])
    func aWrongOrAmbiguousTimeIsRefused(text: String) {
        #expect(throws: CommandError.self) { try GivenTime(text, flag: "--since", now: noon) }
    }

    @Test func everyPrintedTimeIsReadBack() throws {
        var random = PRNG(seed: 1)
        for _ in 0..<300 {
            let seconds = random.next(in: noon..<4_000_000_000)

            #expect(UTCTime.parse(UTCTime.text(seconds)) == seconds)
            #expect(UTCTime.parse(stamp: UTCTime.stamp(seconds)[...]) == seconds)
            #expect(try GivenTime(LocalTime.text(seconds), flag: "--since", now: noon).seconds == seconds)
        }
    }
}
