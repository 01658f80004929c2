import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// `--backup-to` saves snapshots on a schedule, and keeps the newest.
    @Suite("scheduled backups") struct Backups {
        private static let schedule = ["--backup-interval=1s", "--backup-keep=2"]

        private func metric(_ name: String, _ server: TestServer) async throws -> Double {
            try await HTTPProbe.metric(port: server.clientPort, "martlet_backup_\(name)")
        }

        /// Writes random values, waits for three more backups, and stops the server. Returns the hash of its keys.
        private func backUp(megabytes: Int, _ server: TestServer) async throws -> UInt32 {
            let value = try #require(try FileHandle(forReadingAtPath: "/dev/urandom")?.read(upToCount: 1 << 20))
            let hash = try await server.asRoot { client in
                for number in 0..<megabytes { try await client.put("/\(number)", value) }
                return try await client.hashKV().hash
            }

            let count = try await metric("duration_seconds_count", server)
            try await eventually("three more backups are made", within: .seconds(180)) {
                try await metric("duration_seconds_count", server) >= count + 3
            }
            #expect(try await metric("last_size_bytes", server) > Double(megabytes << 20))

            await server.terminate()
            return hash
        }

        @Test("a folder keeps the newest backups and other files; a failure is counted; a restart keeps the schedule")
        func folder() async throws {
            let folder = try TestDirectory("backups")
            defer { folder.remove() }
            let place = folder.path("mount/backups")
            func names() throws -> [String] { try FileManager.default.contentsOfDirectory(atPath: place).sorted() }

            try await withServer(.martlet, ["--backup-to", place] + Self.schedule) { server in
                try await eventually("a backup fails") { try await metric("failures_total", server) > 0 }
                #expect(try await metric("last_success_timestamp_seconds", server) == 0)

                let foreign = "martlet-0-20200101T000000Z.snapshot"
                try FileManager.default.createDirectory(atPath: place, withIntermediateDirectories: true)
                try Data().write(to: URL(fileURLWithPath: "\(place)/\(foreign)"))
                let hash = try await backUp(megabytes: 1, server)

                let kept = try names()
                // A stop during the read-back leaves that backup, and the one that it would have replaced.
                let wasCut = !server.logText.contains(kept[kept.count - 1])
                try #require(kept.count == (wasCut ? 4 : 3), "\(kept)")
                try #require(kept[0] == foreign, "\(kept)")
                #expect(try await Tool.succeed(["hashkv", "\(place)/\(kept[2])"]).hasPrefix("\(hash), "))

                try server.launch(["--backup-interval=1h"])
                try await server.waitUntilServing()
                try await eventually("the last backup is found") {
                    try await metric("last_success_timestamp_seconds", server) > 0
                }
                await server.terminate()
                #expect(try names() == kept)
            }
        }

        @Test(
            "a bucket keeps the newest backups, and a wrong secret is reported",
            .needs("MinIO's server in MARTLET_MINIO") { Binaries.environment("MARTLET_MINIO") != nil })
        func bucket() async throws {
            let folder = try TestDirectory("bucket")
            defer { folder.remove() }
            let address = "127.0.0.1:\(try FreePorts.next())"
            let secret = "top/secret+1"
            let minio = try ChildProcess(
                [Binaries.environment("MARTLET_MINIO") ?? "", "server", "--address", address, folder.path("data")],
                environment: [
                    "MINIO_ROOT_USER": "user", "MINIO_ROOT_PASSWORD": secret, "MINIO_BROWSER": "off",
                    "MINIO_UPDATE": "off", "HOME": folder.root,
                ], output: folder.path("log"), errors: folder.path("log"))
            defer { minio.signal(SIGKILL) }

            func curl(_ path: String, _ more: String...) async throws -> Shell.Result {
                let signing = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", "user:\(secret)"]
                return try await Shell.run(["curl", "-f", "http://\(address)/backups\(path)"] + signing + more)
            }
            func start(secret: String) async throws -> TestServer {
                let server = try TestServer(
                    .martlet,
                    ["--backup-to=s3://backups/a/b", "--backup-s3-endpoint=http://\(address)"] + Self.schedule,
                    environment: ["AWS_ACCESS_KEY_ID": "user", "AWS_SECRET_ACCESS_KEY": secret])
                try await server.start()
                return server
            }

            try await eventually("the bucket is made") { try await curl("", "-X", "PUT").exitStatus == 0 }

            let wrong = try await start(secret: "wrong")
            try await eventually("the refusal is logged") { wrong.logText.contains("SignatureDoesNotMatch") }
            await wrong.discard()

            let server = try await start(secret: secret)
            // A backup of this size is uploaded in two parts.
            let hash = try await backUp(megabytes: 9, server)
            await server.discard()

            let keys = try await curl("").output.matches(of: /<Key>([^<]*)/).map { String($0.1) }
            // With a slow bucket, the member may stop before it has deleted the oldest backup.
            try #require((2...3).contains(keys.count), "\(keys)")
            try #require(keys[1].hasPrefix("a/b/martlet-"), "\(keys)")

            _ = try await curl("/" + keys[1], "-o", folder.path("backup"))
            #expect(try await Tool.succeed(["hashkv", folder.path("backup")]).hasPrefix("\(hash), "))
        }
    }
}
