import Foundation
import MartletClient
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// Snapshots are saved and read in both formats, also through a pipe and from a zip archive.
    @Suite("snapshot save and status") struct SnapshotCommandTests {
        /// Python's zipfile is the independent writer. Into a pipe it writes the sizes after the data, as k3s does.
        private static let zip = """
            import sys, zipfile
            kind, *paths = sys.argv[1:]
            if kind == "zip64": zipfile.ZIP64_LIMIT = zipfile.ZIP_FILECOUNT_LIMIT = 0
            method = {"stored": zipfile.ZIP_STORED, "bzip2": zipfile.ZIP_BZIP2}.get(kind, zipfile.ZIP_DEFLATED)
            with zipfile.ZipFile(sys.stdout.buffer, "w", method) as archive:
                for path in paths: archive.write(path)
            """

        private func zipped(_ kind: String, _ paths: [String], _ folder: TestDirectory) async throws -> String {
            let path = folder.path(kind + ".zip")
            let result = try await Shell.run(
                ["sh", "-c", #"python3 -c "$@" | cat > "$0""#, path, Self.zip, kind] + paths)
            #expect(result.errors == "")
            return path
        }

        /// Saves a store with two keys and four older records in both formats.
        private func save(in folder: TestDirectory) async throws -> (martlet: String, etcd: String) {
            try await withServer { server in
                let client = try server.client()
                for key in ["a", "a", "b", "c", "c"] { _ = try await client.put(key, Data(count: 600_000)) }
                _ = try await client.delete("b")
                await client.close()

                let nobody = "127.0.0.1:\(try FreePorts.next())"
                let save = ["--endpoints", "\(nobody),\(server.endpoint)", "--command-timeout=60s", "snapshot", "save"]
                try await Tool.succeed(save + [folder.path("martlet")])

                let piped = try await Shell.run(
                    ["sh", "-c", #""$@" | cat > "$0""#, folder.path("etcd"), Binaries.martlet() + "ctl"] + save
                        + ["-", "--format", "etcd"])
                #expect(piped.errors == "")

                #expect(mkfifo(folder.path("pipe"), 0o600) == 0)
                #expect(try await Tool.run(save + [folder.path("pipe")]).errors.contains("not a regular file"))
            }
            return (folder.path("martlet"), folder.path("etcd"))
        }

        @Test("a healthy endpoint sends the snapshot, also to standard output, and all formats count keys alike")
        func formats() async throws {
            let folder = try TestDirectory("snapshots")
            defer { folder.remove() }
            let (martlet, etcd) = try await save(in: folder)
            try await Tool.succeed(["snapshot", "convert", martlet, folder.path("converted")])

            for path in [martlet, etcd, folder.path("converted")] {
                let status = try await Tool.succeed(["snapshot", "status", path, "-w", "json"])
                #expect(status.contains(#""revision":7,"totalKey":2,"#), "\(path)")
            }

            let nobody = "127.0.0.1:\(try FreePorts.next()),127.0.0.1:\(try FreePorts.next())"
            let none = try await Tool.run(["--endpoints", nobody, "--command-timeout=200ms", "snapshot", "save", etcd])
            #expect(none.exitStatus == 5)
            #expect(none.errors.contains("no endpoint is healthy"))
        }

        @Test("a zipped snapshot is read; a wrong or damaged archive is refused with the reason")
        func archives() async throws {
            let folder = try TestDirectory("snapshots")
            defer { folder.remove() }
            let (martlet, etcd) = try await save(in: folder)

            for (kind, path) in [("stored", martlet), ("zip64", etcd), ("deflated", etcd)] {
                let archive = try await zipped(kind, [folder.root, path], folder)
                let expected = try await Tool.succeed(["snapshot", "status", path])
                #expect(try await Tool.succeed(["snapshot", "status", archive]) == expected)
            }

            let archive = folder.path("deflated.zip")
            let restore = ["snapshot", "restore", archive, "--data-dir", folder.path("data"), "--bump-revision=0"]
            #expect(try await Tool.succeed(restore).hasSuffix("revision 7\n"))

            func expectRefusal(_ path: String, _ reason: String) async throws {
                let result = try await Tool.run(["snapshot", "status", path])
                #expect(result.exitStatus == 1, "\(reason): \(result.errors)")
                #expect(result.errors.contains(reason), "\(reason): \(result.errors)")
            }

            try Data(count: 3 << 20).write(to: URL(fileURLWithPath: folder.path("zeros")))
            try await expectRefusal(zipped("other", [folder.path("zeros")], folder), "not a snapshot")
            try await expectRefusal(zipped("two", [martlet, etcd], folder), "several files")
            try await expectRefusal(zipped("bzip2", [martlet], folder), "another method")

            let whole = try Data(contentsOf: URL(fileURLWithPath: archive))
            let entry = try #require(whole.range(of: Data([0x50, 0x4b, 1, 2]), options: .backwards)).lowerBound
            // A wrong checksum, a size below and one far above the true one, and a wrong offset.
            let changes: [(Int, UInt8)] = [(16, 1), (26, whole[entry + 26]), (27, 0x7f), (45, 0x7f)]
            let damaged = changes.map { offset, bits in
                var bytes = whole
                bytes[entry + offset] ^= bits
                return bytes
            }

            for bytes in damaged + [whole.prefix(4), whole.dropLast(30)] {
                try bytes.write(to: URL(fileURLWithPath: archive))
                try await expectRefusal(archive, "damaged or truncated")
            }
        }
    }
}
