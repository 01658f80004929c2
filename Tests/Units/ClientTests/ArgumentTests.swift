import ArgumentParser
import Foundation
import MartletClient
import MartletEtcdAPI
import MartletPrimitives
import MartletToolSupport
import MartletTransport
import Testing

@testable import martletctl

/// Tests how the arguments of `get` and `put` become requests.
struct ArgumentTests {
    /// Every byte sequence passes through an argument unchanged, even one that looks like the encoding itself.
    @Test(arguments: 0..<50 as Range<UInt64>)
    func rawTextKeepsAllBytes(seed: UInt64) {
        var generator = PRNG(seed: seed)
        var bytes = (0..<generator.next(in: 0..<40)).map { _ in UInt8(truncatingIfNeeded: generator.next()) }
        bytes += Array("é\u{10ff41}".utf8)

        #expect(RawText.bytes(RawText.string(bytes)) == bytes)
    }

    @Test func getRequests() throws {
        let all = try GetArguments.parse(["", "--prefix"]).request()
        #expect(all.key == Data([0]))
        #expect(all.rangeEnd == Data([0]))

        let from = try GetArguments.parse(["k", "--from-key"]).request()
        #expect(from.key == Data("k".utf8))
        #expect(from.rangeEnd == Data([0]))

        let sorted = try GetArguments.parse(["k", "--sort-by", "modify", "--order", "descend"]).request()
        #expect(sorted.sortTarget == .mod)
        #expect(sorted.sortOrder == .descend)

        #expect(try GetArguments.parse(["k", "--order", "ASCEND"]).request().sortOrder == .none)
    }

    @Test(
        arguments: [
            ([], 128, "get command needs one argument as key and an optional argument as range_end"),
            (
                ["a", "b", "--prefix"], 128,
                "too many arguments, only accept one argument when `--prefix` or `--from-key` is set"
            ),
            (
                ["a", "--prefix", "--from-key"], 128,
                "`--prefix` and `--from-key` cannot be set at the same time, choose one"
            ),
            (
                ["a", "--keys-only", "--count-only"], 128,
                "`--keys-only` and `--count-only` cannot be set at the same time, choose one"
            ),
            (["a", "--order", "BAD"], 4, "bad sort order BAD"),
            (["a", "--sort-by", "BAD"], 4, "bad sort target BAD"),
            (["a", "--consistency", "x"], 4, "unknown consistency flag \"x\""),
        ] as [([String], Int32, String)])
    func getRefuses(words: [String], code: Int32, message: String) throws {
        let arguments = try GetArguments.parse(words)
        let error = #expect(throws: CommandError.self) { try arguments.request() }

        #expect(error?.code.rawValue == code)
        #expect(error?.message == message)
    }

    @Test func putRefusesALeaseThatIsNoNumber() throws {
        let text = #"bad lease ID (strconv.ParseInt: parsing "zz": invalid syntax), expecting ID in Hex"#
        let arguments = try PutArguments.parse(["foo", "x", "--lease", "zz"])
        #expect(throws: CommandError(.badArguments, text)) { try arguments.request(standardInput: { nil }) }
    }
}

/// Tests how endpoints are parsed.
struct EndpointTests {
    @Test(
        arguments: [
            ("127.0.0.1:2379", "127.0.0.1", 2379, .configured), ("http://a:1", "a", 1, .plaintext),
            ("https://a.b.c", "a.b.c", 2379, .tls), ("[::1]:99", "::1", 99, .configured),
            ("https://[fe80::1]/x", "fe80::1", 2379, .tls), (":99", "127.0.0.1", 99, .configured),
            ("https://:99", "127.0.0.1", 99, .tls), ("[10.0.0.1]:99", "10.0.0.1", 99, .configured),
            ("http://u:p@[a]:99/x@y", "a", 99, .plaintext),
        ] as [(String, String, Int, Endpoint.Security)])
    func hosts(text: String, host: String, port: Int, security: Endpoint.Security) throws {
        let endpoint = try #require(Endpoint(text))

        #expect(endpoint.address == .tcp(host: host, port: port))
        #expect(endpoint.security == security)
        #expect(endpoint.description == text)
    }

    @Test func sockets() {
        #expect(Endpoint("unix:///run/m.sock")?.address == .unix(path: "/run/m.sock"))
        #expect(Endpoint("unixs://m")?.security == .tls)
    }

    @Test(arguments: ["", ":", "a:", "a:x", "a:70000", "a:b:c", "[::1", "[::1]x", "http://"])
    func malformed(text: String) {
        #expect(Endpoint(text) == nil)
    }

    @Test func prefixEnds() {
        #expect(KeyRange.prefixEnd([0x61]) == [0x62])
        #expect(KeyRange.prefixEnd([0x61, 0xff]) == [0x62])
        #expect(KeyRange.prefixEnd([0xff, 0xff]) == [0])
        #expect(KeyRange.prefixEnd([]) == [0])
    }
}
