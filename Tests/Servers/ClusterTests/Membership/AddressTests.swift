import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import Testing

extension ClusterTests {
    /// Members with changed or unusual addresses.
    @Suite("addresses") struct Addresses {
        /// Members without certificates cannot connect to a member that has moved to https.
        @Test("peers move from http to https one at a time, and any two of them always form a quorum")
        func moveToTLS() async throws {
            let files = try await Certificates()
            try await files.issue("member", serial: 1)

            try await withCluster(3) { cluster in
                var flags = [[String]](repeating: [], count: 3)
                for place in 0..<3 {
                    let member = cluster[place]
                    let url = "https://127.0.0.1:\(member.server.peerPort)"
                    let line = "member update \(try await member.hexID()) --peer-urls=\(url)"
                    let other = cluster[(place + 1) % 3]
                    try await eventually("the address is taken") {
                        ["", "etcdserver: Peer URLs already exists"].contains(try await other.etcdctlError(line))
                    }

                    flags[place] = [
                        "--listen-peer-urls", url, "--peer-cert-file", files.certificate("member"), "--peer-key-file",
                        files.key("member"), "--peer-trusted-ca-file", files.authority, "--peer-client-cert-auth",
                    ]
                    await member.server.killHard()
                    try member.server.launch(flags[place])
                    try await member.server.waitUntilServing()

                    // The remaining members are the one that has just moved and one that may not have moved.
                    let away = (place + 1) % 3
                    await cluster[away].server.killHard()
                    try await surely { try await cluster[(place + 2) % 3].client.put("round \(place)", "1") }
                    try cluster[away].server.launch(flags[away])
                    try await cluster.waitUntilServing()
                }

                try await cluster.waitUntilEqual()
            }
            files.folder.remove()
        }

        @Test("a member that advertises the default URL joins if --initial-cluster names it")
        func defaultURL() async throws {
            try await withCluster(1) { cluster in
                let newcomer = try await cluster.newcomer()
                try await cluster.add(newcomer, through: cluster[0])

                // With `--initial-cluster-state new`, a member that was added to an existing cluster refuses to start.
                try newcomer.server.launch(["--initial-cluster-state", "new"])
                #expect(await newcomer.server.waitForEnd(within: .seconds(60)) == 1)
                #expect(newcomer.server.logText.contains("start it with --initial-cluster-state existing"))

                try newcomer.server.launch(["--initial-advertise-peer-urls", "http://localhost:2380"])
                try await newcomer.server.waitUntilServing()
                try await cluster.waitUntilEqual()

                #expect(try await cluster.listed(newcomer).peerUrls == [newcomer.peerURL])
            }
        }
    }
}
