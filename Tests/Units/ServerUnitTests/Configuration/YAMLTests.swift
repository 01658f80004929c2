import MartletYAML
import Testing

/// Tests that texts are read as etcd and kubectl read them.
@Suite struct YAMLTests {
    private static func node(_ text: String) throws -> YAMLNode {
        try #require(try YAMLNode.documents(in: text).first)
    }

    private static func members(_ text: String) throws -> [String] {
        try #require(try node(text).members()).map { "\($0.name)=\($0.value.text ?? "")" }
    }

    private static func refusal(_ text: String) -> String {
        do {
            for document in try YAMLNode.documents(in: text) { _ = try document.members() }
            return "accepted"
        } catch {
            return "\(error)"
        }
    }

    private static let scalars: [(String, YAMLScalar)] = [
        ("y", .bool(true)), ("Off", .bool(false)), ("oFF", .string("oFF")), ("'no'", .string("no")),
        ("~", .null), ("nULL", .string("nULL")), ("0644", .integer(420)), ("0o17", .integer(15)),
        ("-0X1f", .integer(-31)), ("0b11", .integer(3)), ("0", .integer(0)), ("8_589_934_592", .integer(8 << 30)),
        ("089", .float(89)), ("8e9", .float(8e9)), (".5", .float(0.5)), ("1.", .float(1)),
        ("18446744073709551615", .integer(Int128(UInt64.max))), ("18446744073709551616", .float(0x1p64)),
        ("-.inf", .float(-.infinity)), ("-inf", .string("-inf")), ("1e999", .string("1e999")),
        ("0x1p3", .string("0x1p3")), ("0x", .string("0x")), ("+-1", .string("+-1")), ("1.2.3", .string("1.2.3")),
        ("22:22", .string("22:22")), ("2001-12-14", .string("2001-12-14")), ("_1", .string("_1")),
        ("!!int '5'", .integer(5)), ("!!bool \"yes\"", .bool(true)), ("!!null ''", .null), ("!!str 5", .string("5")),
        ("!own 5", .string("5")), ("!!binary |\n  aGVs\n  bG8=\n", .string("hello")),
    ]

    @Test("Scalars have the types of go-yaml")
    func types() throws {
        for (text, value) in Self.scalars {
            #expect(try Self.node("- \(text)").elements?[0].scalar == value, "\(text)")
        }
    }

    @Test("Keys get their names in JSON, and are compared by bytes")
    func names() throws {
        #expect(
            try Self.members("{on: a, 0x10: b, 1.50: c, 2.0: d, 1200000.0: e, 'on': f}")
                == ["true=a", "16=b", "1.5=c", "2=d", "1.2e+06=e", "on=f"])
        #expect(try Self.members("{\u{e9}: a, e\u{301}: b}").count == 2)
    }

    @Test("Later entries win, except in a list of merged mappings")
    func merges() throws {
        #expect(try Self.members("{<<: {a: 1, b: 1}, b: 2}") == ["a=1", "b=2"])
        #expect(try Self.members("{b: 2, <<: {b: 1}}") == ["b=1"])
        #expect(try Self.members("{<<: [{a: 1}, {a: 2, <<: {b: 3}}]}") == ["a=1", "b=3"])
        #expect(try Self.members("{'<<': 1, !!merge <<: {a: 1}}") == ["<<=1", "a=1"])

        let members = try #require(try Self.node("{<<: {a: 0}, a: 1, a: 2, a: 3}").members())
        try #require(members.map(\.value.text) == ["3"])
        #expect(members[0].replaced.map(\.text) == ["1", "2"])
    }

    @Test(
        "Errors name their line",
        arguments: [
            ("a: 1\n<<: 2", "line 2: << takes"), ("a: 1\n~: 2", "line 2: a key"), ("a: !!int x", "line 1: the value"),
            ("a: !!binary '*'", "not Base64"), ("a: 1\nb: 2\nc: \u{1}", "line 3: control characters"),
        ])
    func errors(text: String, reason: String) {
        #expect(Self.refusal(text).contains(reason), "\(Self.refusal(text))")
    }

    @Test("Aliases are limited by the bytes that they repeat, in all documents together")
    func aliases() {
        let long = String(repeating: "x", count: 100_000)
        let document = "---\na: &a \(long)\nb: [\(Array(repeating: "*a", count: 100).joined(separator: ","))]\n"

        #expect(Self.refusal(document) == "accepted")
        #expect(Self.refusal(document + document).hasSuffix("aliases repeat more than 16 MiB"))
        #expect(Self.refusal(String(repeating: "[", count: 100_000)).hasSuffix("nested deeper than 512"))
    }

    @Test("UTF-16 and byte order marks are read, and other encodings are named")
    func encodings() throws {
        let text = "a: \u{e9}\u{1F600}\r\n"
        let marked = "\u{FEFF}" + text
        let big: [UInt8] = marked.utf16.flatMap { [UInt8($0 >> 8), UInt8($0 & 255)] }
        let little: [UInt8] = marked.utf16.flatMap { [UInt8($0 & 255), UInt8($0 >> 8)] }

        for bytes in [Array(text.utf8), Array(marked.utf8), big, little] {
            #expect(try Array(YAMLNode.text(decoding: bytes).utf8) == Array(text.utf8))
        }

        let utf32: [UInt8] = [0xFF, 0xFE, 0, 0, 0x61, 0, 0, 0]
        let latin: [UInt8] = Array("a: 1\nb: ".utf8) + [0xE9]
        for (bytes, line) in [(utf32, 1), (Array(little[2..<6]), 1), (Array(big.dropLast()), 1), (latin, 2)] {
            let error = #expect(throws: YAMLNode.SyntaxError.self) { try YAMLNode.text(decoding: bytes) }
            #expect(error?.position.line == line)
            #expect(error?.message.hasSuffix("save it as UTF-8") == true)
        }

        let joined = try YAMLNode.documents(in: marked + "---\n" + marked)
        #expect(try joined.map { try $0.members()?.map(\.name) } == [["a"], ["a"]])
    }
}
