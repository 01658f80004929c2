import Foundation
import MartletEtcdAPI
import MartletPrimitives
import SwiftProtobuf
import Testing

@testable import MartletWire

/// Compares the gateway's JSON encoding and decoding with swift-protobuf's.
@Suite struct JSONTests {
    /// Makes a message of some type out of random values.
    private typealias Sample = (name: String, make: @Sendable (inout RandomValues) -> any Message)

    private static let samples: [Sample] = [
        ("etcdserverpb.RangeRequest", { $0.rangeRequest() }), ("etcdserverpb.RangeResponse", { $0.rangeResponse() }),
        ("etcdserverpb.PutRequest", { $0.putRequest() }), ("etcdserverpb.TxnRequest", { $0.txnRequest(depth: 3) }),
        ("etcdserverpb.TxnResponse", { $0.txnResponse(depth: 3) }),
        ("etcdserverpb.WatchRequest", { $0.watchRequest() }),
        ("etcdserverpb.WatchResponse", { $0.watchResponse() }),
    ]

    private func type(_ name: String) throws -> APISchema.MessageType {
        let types = APISchema.shared.methods.values.flatMap { [$0.request, $0.response] }
        let names = APISchema.text.split(separator: "\n").filter { $0.hasPrefix("message ") }.map { $0.dropFirst(8) }
        let index = try #require(names.firstIndex { $0 == name })
        return try #require(types.first { $0.index == index })
    }

    private func json(_ bytes: [UInt8], _ type: APISchema.MessageType, pieceBytes: Int) throws -> [UInt8] {
        var writer = JSONMessageWriter(type)
        var text: [UInt8] = []
        for start in stride(from: 0, through: bytes.count, by: pieceBytes) {
            let end = min(start + pieceBytes, bytes.count)
            try bytes[start..<end].withUnsafeBytes {
                try writer.write($0, isLast: start + pieceBytes > bytes.count, to: &text)
            }
        }
        return text
    }

    @Test(arguments: 0..<samples.count)
    func messagesSurviveBothWays(_ index: Int) throws {
        let sample = Self.samples[index]
        let type = try type(sample.name)
        var random = RandomValues(seed: 0x5eed)

        for round in 0..<200 {
            let message = sample.make(&random)
            let bytes: [UInt8] = try message.serializedBytes()

            // swift-protobuf reads what the gateway writes.
            let text = try json(bytes, type, pieceBytes: 1 + round % 40)
            let read = try Swift.type(of: message).init(jsonUTF8Bytes: text)
            #expect(try read.serializedBytes() as [UInt8] == bytes, "\(String(decoding: text, as: UTF8.self))")

            // The gateway reads what swift-protobuf writes, in each of its styles.
            var options = JSONEncodingOptions()
            options.preserveProtoFieldNames = round % 2 == 0
            options.alwaysPrintEnumsAsInts = round % 3 == 0
            options.alwaysPrintInt64sAsNumbers = round % 5 == 0
            let theirs: [UInt8] = try message.jsonUTF8Bytes(options: options)
            var reader = JSONRequestReader(theirs, type: type)
            let mine = try #require(try reader.next())
            let again = try Swift.type(of: message).init(serializedBytes: mine.array)

            #expect(try again.serializedBytes() as [UInt8] == bytes)
            #expect(try reader.next() == nil)
        }
    }

    private func range(_ text: String) throws -> Etcdserverpb_RangeRequest {
        var reader = JSONRequestReader(Array(text.utf8), type: try type("etcdserverpb.RangeRequest"))
        return try Etcdserverpb_RangeRequest(serializedBytes: (try reader.next() ?? Bytes()).array)
    }

    @Test func whatClientsWrite() throws {
        #expect(try range("") == Etcdserverpb_RangeRequest())
        #expect(try range("null") == Etcdserverpb_RangeRequest())
        #expect(try range(#"{"key":"Pz8_","limit":1e1}"#) == .with { ($0.key, $0.limit) = (Data("???".utf8), 10) })
        #expect(try range(#"{"key":"Pz8/Zg","unknown":[{"a":null}]}"#).key == Data("???f".utf8))
        #expect(try range(#"{"sort_order":"DESCEND","sortTarget":3,"limit":null}"#).sortTarget == .mod)
        #expect(try range(#"{"sort_order":"descend","limit":1}"#) == .with { $0.limit = 1 })
    }

    @Test(arguments: [
        ("9007199254740993.0", 9_007_199_254_740_993), ("9.223372036854775807e18", Int64.max), ("-120e-1", -12),
        (#"" 7 ""#, 7), (#""1E2""#, 100), ("0.0", 0),
    ])
    func wholeNumbersAreExact(_ text: String, _ value: Int64) throws {
        #expect(try range(#"{"limit":\#(text)}"#).limit == value)
    }

    @Test func textThatIsNotUTF8() throws {
        var reader = JSONRequestReader(
            Array(#"{"name":""#.utf8) + [0xe9] + Array(#""}"#.utf8), type: try type("etcdserverpb.AuthRoleAddRequest"))
        #expect(try reader.next() == Bytes([0x0a, 3, 0xef, 0xbf, 0xbd]))
    }

    @Test(arguments: 1...9) func messagesAreFoundInPieces(_ pieceBytes: Int) {
        let messages = [#"{"a":"}\"{","b":[{}]}"#, "null", #"{"a":"\\"}"#, "{}"]
        var framing = JSONFraming()
        var found = [String]()
        var coming = Array(messages.joined(separator: " \n").utf8)[...]
        var text = [UInt8]()

        while !coming.isEmpty {
            text += coming.prefix(pieceBytes)
            coming = coming.dropFirst(pieceBytes)
            while let length = text.withUnsafeBytes({ framing.firstLength(in: $0) }) {
                found.append(String(decoding: text.prefix(length), as: UTF8.self).trimmed)
                text.removeFirst(length)
            }
        }

        #expect(found.filter { !$0.isEmpty } == messages)
    }

    @Test(arguments: [
        #"{"key":[256]}"#, #"{"limit":9007199254740993.5}"#, #"{"limit":"e"}"#, #"{"limit":1e19}"#,
        "[]", "{", #"{"key":5}"#, #"{"key":"a"}"#, #"{"key":"Zg=a"}"#, #"{"limit":1.5}"#, #"{"limit":"x"}"#,
        #"{"sort_order":true}"#, #"{"serializable":"true"}"#, #"{"limit":9223372036854775808}"#,
        String(repeating: #"{"a":"#, count: 5000),
    ])
    func refused(_ text: String) { #expect(throws: JSONError.self) { try range(text) } }

    @Test func everyGatewayMethodHasItsTypes() {
        for method in RPCMethod.allCases where !method.description.gatewayPaths.isEmpty {
            #expect(method.messageTypes != nil, "\(method)")
        }
    }

    @Test func zerosOfAChoiceAreShown() throws {
        let compare = Etcdserverpb_TxnRequest.with { $0.compare = [.with { $0.targetUnion = .version(0) }] }
        let text = try json(try compare.serializedBytes(), try type("etcdserverpb.TxnRequest"), pieceBytes: 100)
        #expect(String(decoding: text, as: UTF8.self) == #"{"compare":[{"version":"0"}]}"#)
    }
}
