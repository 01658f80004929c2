import Foundation
import Logging
import Testing

@testable import MartletServer

/// Texts from clients and the system can contain any character.
@Suite("JSON that the server writes") struct JSONOutputTests {
    private static let text = "a \"quoted\" \\ word\nand \u{7}\u{2028} <é>"

    @Test("the reason in /health is escaped")
    func health() throws {
        let object = try JSONSerialization.jsonObject(with: Data(HTTPEndpoints.healthText(Self.text).utf8))
        #expect(object as? [String: String] == ["health": "false", "reason": Self.text])
        #expect(HTTPEndpoints.healthText(nil) == #"{"health":"true","reason":""}"#)
    }

    @Test("log records keep numbers and escape texts")
    func logRecords() throws {
        let metadata: Logger.Metadata = ["n": .stringConvertible(7), "ok": .stringConvertible(true), Self.text: "x"]
        let line = LogLine(level: .warning, message: Self.text, metadata: metadata).text(.json)

        let object = try #require(try JSONSerialization.jsonObject(with: Data(line.utf8)) as? [String: Any])
        #expect(object["msg"] as? String == Self.text)
        #expect(object[Self.text] as? String == "x")
        #expect(object["level"] as? String == "warn")
        #expect(line.contains(#""n":7,"ok":true"#))
        #expect(line.hasSuffix("}\n"))
    }
}
