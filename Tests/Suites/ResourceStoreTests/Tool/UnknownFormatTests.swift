import MartletServerProcesses
import MartletTestSupport
import Testing

@testable import RemoteStore

extension ResourceStoreTests {
    /// A value in a format that this version does not know is not taken for a damaged one.
    @Suite("values in formats that are not known") struct UnknownFormats {
        /// Compressed as Kubernetes plans it, CBOR, an envelope with an encoding, gzip, and a prefix of text.
        private static let values: [[UInt8]] = [
            [0] + Array("k8s".utf8) + [1, 0x80, 0x10, 0xed], [0xd9, 0xd9, 0xf7, 0xa0],
            ObjectHeader.protobufMagic + [0x12, 2, 0x1f, 0x8b, 0x1a, 4] + Array("gzip".utf8), [0x1f, 0x8b, 8, 0],
            Array("k8s:zip:v1:abc".utf8),
        ]

        @Test("doctor reports them as not checked, and delete leaves them to kubectl")
        func notChecked() async throws {
            try await Tool.with { tool in
                // This key tells both `doctor` and `delete` that an API server uses the store.
                try await tool.put("masterleases/10.0.0.1", "k8s\0")
                for (number, value) in Self.values.enumerated() {
                    try await tool.put("configmaps/default/v\(number)", value)
                }

                let verdict = try await tool.run("doctor").output
                #expect(!verdict.contains("cannot decode"))
                #expect(verdict.contains("Not checked: 5 objects in a format that this version does not know"))

                let deleted = try await tool.run("delete", "cm", "v0", "v1", "v2", "v3", "v4")
                #expect(deleted.exitStatus == 1)
                #expect(deleted.errors.contains("kubectl delete"))
                #expect(try await tool.store.objects(Resource(name: "configmaps")).count() == 5)

                #expect(try await tool.run("res", "get", "cm", "v0", "-o", "yaml").errors.contains("unknown format"))
            }
        }
    }
}
