import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import Testing

extension ClusterTests {
    /// Members that authenticate each other with certificates made by `openssl`.
    @Suite("mTLS between members") struct Security {
        private func arguments(_ files: Certificates, _ name: String) -> [String] {
            [
                "--peer-cert-file", files.certificate(name), "--peer-key-file", files.key(name),
                "--peer-trusted-ca-file", files.authority, "--peer-client-cert-auth",
            ]
        }

        @Test("members connect with certificates, and a member with another authority's certificate cannot connect")
        func certificates() async throws {
            let files = try await Certificates()
            let strangers = try await Certificates(name: "another CA")
            try await files.issue("member", serial: 1)
            try await strangers.issue("member", serial: 2)

            let good = arguments(files, "member")
            try await withCluster(3, good, peerScheme: "https") { cluster in
                let (leader, followers) = try await cluster.roles()
                try await surely { try await followers[0].client.put("over TLS", "1") }
                try await cluster.waitUntilEqual()

                let away = followers[0]
                await away.server.killHard()

                // The stranger trusts the cluster's CA, so only the leader's check of clients can stop its calls. The
                // last value of a repeated flag counts.
                try away.server.launch(arguments(strangers, "member") + ["--peer-trusted-ca-file", files.authority])
                try await surely { try await leader.client.put("without it", "1") }
                try await eventually("the leader has refused the stranger's certificate") {
                    leader.server.logText.contains(/rejected connection on peer endpoint.*was refused/)
                }
                #expect(await away.status() == nil, "a member with a stranger's certificate was let in")

                await away.server.killHard()
                try await away.server.start()
                try await cluster.waitUntilEqual()
            }

            files.folder.remove()
            strangers.folder.remove()
        }

        @Test("certificates are replaced while the cluster runs")
        func rotation() async throws {
            let files = try await Certificates()
            try await files.issue("member", serial: 1)
            try await withCluster(3, arguments(files, "member"), peerScheme: "https") { cluster in
                try await surely { try await cluster[0].client.put("k", "1") }

                try await files.issue("member", serial: 77)
                let (_, followers) = try await cluster.roles()
                try await eventually("the new certificate is shown") {
                    try await Certificates.serial(
                        port: followers[0].server.peerPort, files, client: "member") == "serial=4D"
                }

                // New connections also work with the new certificates.
                await followers[1].server.killHard()
                try await followers[1].server.start()
                try await surely { try await followers[1].client.put("k", "2") }
                try await cluster.waitUntilEqual()
            }

            files.folder.remove()
        }
    }
}
