import MartletPrimitives
import Testing

/// Tests that durations are read and printed as Go does it.
@Suite struct GoDurationTests {
    @Test(
        arguments: [
            (0, "0s"), (999, "999ns"), (996_346, "996.346µs"), (1_787_532, "1.787532ms"), (2_004_700, "2.0047ms"),
            (1_000_930_452, "1.000930452s"), (90_000_000_000, "1m30s"), (3_600_000_000_000, "1h0m0s"),
            (5_000_000_000, "5s"), (-1_500_000_000, "-1.5s"),
        ] as [(Int64, String)])
    func printsAsGo(nanoseconds: Int64, expected: String) {
        #expect(GoDuration(nanoseconds: nanoseconds).description == expected)
        #expect(GoDuration(expected)?.nanoseconds == nanoseconds)
    }

    @Test(
        arguments: [
            ("0", 0), ("1h30m", 5400), ("300ms", 0.3), (".5s", 0.5), ("1.5h", 5400), ("2us", 2e-6), ("2\u{b5}s", 2e-6),
            ("2\u{3bc}s", 2e-6), ("10ns", 1e-8), ("1m0s", 60), ("2562047h", 9_223_369_200),
        ] as [(String, Double)])
    func readsWhatGoReads(text: String, seconds: Double) { #expect(GoDuration(text)?.seconds == seconds) }

    @Test(
        arguments: [
            "", "-", "5", "s", "5 s", "1d", "5x", "5s5", "1m5", "1..5s", "0x5s", "1e3s", "inf", "nan", "2562048h", "5S",
            "\u{665}s",
        ])
    func refusesWhatGoRefuses(text: String) { #expect(GoDuration(text) == nil) }
}

/// Tests the JSON writer.
@Suite struct JSONTextTests {
    private func write(_ json: inout JSONText) {
        json.object { json in
            json.field("a", 1)
            json.field(
                "b",
                array: {
                    $0.value("x")
                    $0.null()
                })
            json.field("c", object: { _ in })
            json.field("d", unlessZero: 0)
            json.field("e", 0.5)
        }
    }

    @Test func writesInTheOrderOfTheCalls() {
        var line = JSONText()
        write(&line)
        #expect(line.text == #"{"a":1,"b":["x",null],"c":{},"e":0.5}"#)

        var lines = JSONText(indentation: 1)
        write(&lines)
        #expect(lines.text == "{\n \"a\": 1,\n \"b\": [\n  \"x\",\n  null\n ],\n \"c\": {},\n \"e\": 0.5\n}")
    }

    @Test func escapesTexts() {
        #expect(JSONText.quoted("<a>&\"\u{2028}\n\u{1}é") == #""<a>&\"\u2028\n\u0001é""#)

        var json = JSONText(escapesHTML: true)
        json.value("<a>&")
        #expect(json.text == #""\u003ca\u003e\u0026""#)
    }

    @Test(arguments: [([], ""), ([0x66], "Zg=="), ([0x66, 0x6f], "Zm8="), ([0xff, 1, 10, 0x22, 0x71], "/wEKInE=")])
    func writesBytesAsBase64(bytes: [UInt8], expected: String) {
        var json = JSONText()
        json.value(bytes)
        #expect(json.text == "\"\(expected)\"")
    }
}

/// Tests the hexadecimal form of numbers and bytes.
@Suite struct HexadecimalTests {
    @Test func padsWithZeros() {
        #expect(UInt64(0xabc).hex() == "abc")
        #expect(UInt8(7).hex(width: 2) == "07")
        #expect([0, 0x2a, 0xff].hex() == "002aff")
    }
}
