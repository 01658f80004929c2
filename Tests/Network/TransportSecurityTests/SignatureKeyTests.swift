import Foundation
import MartletTransportSecurity
import Testing

/// Signatures of JSON Web Tokens, with the examples of the standards.
@Suite struct SignatureKeyTests {
    private func file(_ text: String) throws -> String {
        let path = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString).path
        try text.write(toFile: path, atomically: true, encoding: .utf8)
        return path
    }

    private func pem(_ kind: String, _ base64: String) throws -> String {
        try file("-----BEGIN \(kind)-----\n\(base64)\n-----END \(kind)-----\n")
    }

    @Test("An Ed25519 signature is the one of RFC 8032, section 7.1, test 2")
    func edwards() throws {
        func bytes(_ hex: String) -> [UInt8] {
            stride(from: 0, to: hex.count, by: 2).map { offset in
                let start = hex.index(hex.startIndex, offsetBy: offset)
                return UInt8(hex[start..<hex.index(start, offsetBy: 2)], radix: 16)!
            }
        }

        let seed = bytes("4ccd089b28ff96da9db6c346ec114e0f5b8a319f35aba624da8cf6ed4fb8a6fb")
        // Wraps the seed in a PKCS #8 structure. Source: RFC 8410.
        let encoded = Data(bytes("302e020100300506032b657004220420") + seed).base64EncodedString()
        let path = try pem("PRIVATE KEY", encoded)
        defer { try? FileManager.default.removeItem(atPath: path) }
        let key = try SignatureKey(.edDSA, privateKeyFile: path, publicKeyFile: "")

        let expected = bytes(
            "92a009a9f0d4cab8720e820b5f642540a2b27b5416503f8fb3762223ebdb69da"
                + "085ac1e43e15996e458f3613d0f11d8c387b2eaeb4302aeeb00d291612bb0c00")
        #expect(key.sign([0x72]) == expected)
        #expect(key.verify(expected, of: [0x72]))
        #expect(!key.verify(expected, of: [0x73]))
    }

    @Test("A secret signs, and another one does not verify")
    func secrets() throws {
        let paths = [try file("secret"), try file("other")]
        defer { for path in paths { try? FileManager.default.removeItem(atPath: path) } }

        for algorithm in [SignatureKey.Algorithm.hs256, .hs384, .hs512] {
            let key = try SignatureKey(algorithm, privateKeyFile: paths[0], publicKeyFile: "")
            let signature = try #require(key.sign([1, 2, 3]))
            #expect(key.verify(signature, of: [1, 2, 3]))

            let other = try SignatureKey(algorithm, privateKeyFile: paths[1], publicKeyFile: "")
            #expect(!other.verify(signature, of: [1, 2, 3]))
        }

        #expect(throws: TLSError.self) { try SignatureKey(.rs256, privateKeyFile: "", publicKeyFile: "") }
    }
}
