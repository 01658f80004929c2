import Foundation
import MartletBackups
import MartletClient
import MartletPrimitives
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// Encrypted backups have the format of the real `age`, and no error quotes a private key.
    @Suite("encrypted backups") struct EncryptionTests {
        private func decrypt(_ path: String, with keys: AgeKeyPair) throws -> Data? {
            try AgeReader.withContent(of: path, identities: try AgeIdentity.read(keys.file), in: nil) {
                FileManager.default.contents(atPath: $0)
            }
        }

        @Test("age reads what we write, and we read what age writes", arguments: [0, 1, 65535, 65536, 65537, 131072])
        func bothDirections(size: Int) async throws {
            let folder = try TestDirectory("age")
            defer { folder.remove() }
            let a = try await AgeKeyPair(folder.path("a"))
            let b = try await AgeKeyPair(folder.path("b"))
            let content = try randomData(count: size)

            let writer = try AgeWriter(try AgeRecipient.list("\(a.recipient), \(b.recipient)"))
            var ours: [UInt8] = []
            for part in [content.prefix(1000), content.dropFirst(1000)] {
                ours += Array(part).withUnsafeBytes { writer.seal($0) }.array
            }
            try Data(ours + writer.finish().array).write(to: URL(fileURLWithPath: folder.path("ours")))

            for keys in [a, b] {
                let command = #"age -d -i "$0" "$1" >"$2""#
                let result = try await Shell.run([
                    "sh", "-c", command, keys.file, folder.path("ours"), folder.path("plain"),
                ])
                #expect(result.exitStatus == 0, "\(result.errors)")
                #expect(FileManager.default.contents(atPath: folder.path("plain")) == content)
            }

            let path = folder.path("theirs")
            _ = try await Shell.run(["age", "-r", a.recipient, "-r", b.recipient, "-o", path, folder.path("plain")])
            #expect(try decrypt(path, with: b) == content)

            let whole = try #require(FileManager.default.contents(atPath: path))
            var header = whole
            var payload = whole
            header[40] ^= 1
            payload[whole.count - 1] ^= 1
            // A chunk has up to 64 KiB of content, and a tag of 16 bytes.
            let lastChunk = 16 + (size == 0 ? 0 : (size - 1) % 65536 + 1)
            for damaged in [header, payload, whole.dropLast(), whole.dropLast(lastChunk), whole + Data([0])] {
                try damaged.write(to: URL(fileURLWithPath: path))
                #expect(throws: (any Error).self) { try decrypt(path, with: b) }
            }
        }

        @Test func savedSnapshotNeedsItsIdentity() async throws {
            try await withPlanned(count: 1) { restored in
                let keys = try await AgeKeyPair(restored.folder.path("key"))
                let other = try await AgeKeyPair(restored.folder.path("other"))
                let file = restored.folder.path("backup")

                try await withServer { server in
                    _ = try await server.asRoot { try await $0.put("/secret", "value") }
                    try await Tool.succeed([
                        "--endpoints", server.endpoint, "snapshot", "save", file, "--recipient", keys.recipient,
                    ])
                }

                #expect(try await Shell.run(["age", "-d", "-i", keys.file, file]).output.hasPrefix("MRTLSNAP"))
                #expect(
                    try await Tool.succeed(["snapshot", "status", file, "--identity", keys.file]).contains(", 2, "))

                let restore = ["snapshot", "restore", file] + restored.restoreFlags(0)
                #expect(try await Tool.run(restore).errors.contains("name the private key with --identity"))
                #expect(try await Tool.run(restore + ["--identity", other.file]).errors.contains("for other keys"))
                #expect(try await Tool.succeed(restore + ["--identity", keys.file]).contains("revision 1000000002"))
            }
        }

        @Test func keyGivenAsIdentityIsRefusedAndNotQuoted() async throws {
            let folder = try TestDirectory("age")
            defer { folder.remove() }
            let content = Shell.read(try await AgeKeyPair(folder.path("key")).file)
            let secret = String(try #require(content.split(separator: "\n").last))

            for text in [secret, secret.lowercased(), content] {
                let result = try await Tool.run(["backup", "verify", folder.root, "--identity", text])
                #expect(result.exitStatus != 0)
                #expect(result.errors.contains("--identity takes the name of a file"))
                #expect(!(result.output + result.errors).uppercased().contains(secret))
            }
        }

        @Test func wrongRecipientsAreRefusedAndNotQuoted() async throws {
            let folder = try TestDirectory("age")
            defer { folder.remove() }
            let keys = try await AgeKeyPair(folder.path("key"))
            let secret = String(try #require(Shell.read(keys.file).split(separator: "\n").last))
            let mistyped = String(keys.recipient.dropLast()) + (keys.recipient.hasSuffix("q") ? "p" : "q")

            for text in [secret, mistyped, "ssh-ed25519 AAAA", "age1"] {
                let error = #expect(throws: (any Error).self) { try AgeRecipient.list(text) }
                #expect(!String(describing: error).contains(secret))
            }
        }
    }
}
