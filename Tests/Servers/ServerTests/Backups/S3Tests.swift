import Foundation
import MartletBackups
import MartletPrimitives
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// Backups to a mock of S3 that refuses requests, garbles objects and loses responses.
    @Suite("backups to a bucket with faults") struct BucketFaultTests {
        private let schedule = ["--backup-to=s3://b", "--backup-interval=1s", "--backup-keep=1"]

        private func saved(_ server: TestServer) -> Int { server.logText.ranges(of: "saved a backup").count }

        @Test func unreadableBackupStaysAndRefusedDeletionsEndNothing() async throws {
            try await MockBucket.run { bucket in
                try bucket.write("reads-fail")
                try await withServer(.martlet, schedule + bucket.flags) { server in
                    try await server.waitForLog("a backup failed", "503")
                    let first = try #require(fileNames(in: bucket.objects).first)
                    #expect(!bucket.requests.contains("DELETE"))

                    try bucket.write("no-delete")
                    try bucket.end("reads-fail")
                    try await eventually("backups go on") { saved(server) >= 3 }
                    try await server.waitForLog("old backups cannot be removed", "AccessDenied")
                    #expect(fileNames(in: bucket.objects).first == first)
                }
            }
        }

        @Test func garbledBackupGoesAndReplacesNothing() async throws {
            try await MockBucket.run { bucket in
                try await withServer(.martlet, schedule + bucket.flags) { server in
                    try await eventually("a backup is made") { saved(server) > 0 }

                    try bucket.write("garbles")
                    try await server.waitForLog("a backup failed", "was stored wrongly")

                    try bucket.write("keys", "[default]\naws_access_key_id=second\naws_secret_access_key=s\n")
                    try await eventually("the new key is used") { bucket.requests.contains("key=second") }
                }

                let oldest = try #require(fileNames(in: bucket.objects).first)
                try await Tool.succeed(["snapshot", "status", "\(bucket.objects)/\(oldest)"])
            }
        }

        @Test func uploadSurvivesRefusalsAndALostAnswerAtAVirtualHost() async throws {
            try await MockBucket.run { bucket in
                for name in ["busy", "loses-answer", "b/martlet-a", "b/martlet-b"] { try bucket.write(name) }
                let content = Bytes(Array(try randomData(count: 12 << 20)))

                let names = try await onThread {
                    var settings = LocationSettings()
                    settings.address = "s3://b"
                    settings.s3Endpoint = "http://localhost:\(bucket.port)"
                    settings.s3CredentialsFile = bucket.folder.path("keys")
                    settings.s3UsesVirtualHost = true
                    let place = try settings.open(createsDirectory: false) { _ in false }

                    let upload = BackupUpload(
                        BackupName(member: MemberID(12), seconds: 0, isEncrypted: false), to: place)
                    var rest: Bytes? = content
                    try BackupUpload.verify(try upload.write(for: []) { rest.take() }, at: place)
                    try place.remove("martlet-absent")
                    return try place.names()
                }

                #expect(names == ["martlet-a", "martlet-b", "martlet-c-19700101T000000Z.snapshot"])
                #expect(bucket.requests.contains("PUT b.localhost:\(bucket.port) /\(names[2])?partNumber=2"))
            }
        }

        @Test func webIdentityTokenIsExchangedAndReadAgain() async throws {
            try await MockBucket.run { bucket in
                try bucket.write("token", "one+1\n")
                let server = try TestServer(
                    .martlet, schedule + ["--backup-s3-endpoint", bucket.endpoint],
                    environment: [
                        "AWS_WEB_IDENTITY_TOKEN_FILE": bucket.folder.path("token"), "AWS_ACCESS_KEY_ID": "",
                        "AWS_ROLE_ARN": "arn:aws:iam::1:role/backups", "AWS_ENDPOINT_URL_STS": bucket.endpoint + "/sts",
                    ])
                defer { server.signal(SIGKILL) }

                try await server.start()
                try await server.waitForLog("saved a backup")
                #expect(bucket.requests.contains("key=for-one+1 token=session"))

                try bucket.write("token", "two")
                try await eventually("the new token is used") { bucket.requests.contains("key=for-two") }
                await server.discard()

                let list = try await Tool.succeed(["backup", "list", "s3://b", "-w", "json"] + bucket.flags)
                #expect(list.contains(#""toRevision":1,"#))
            }
        }
    }
}
