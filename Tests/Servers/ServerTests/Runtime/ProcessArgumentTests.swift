import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// Both binaries read their arguments without `/proc`.
    @Suite("arguments") struct Arguments {
        @Test(
            "flags work if /proc cannot be read",
            .needs("the right to mount") { try await SmallDisk.isPermitted() })
        func withoutProc() async throws {
            let hidden = ["unshare", "-m", "/bin/sh", "-c", "mount -t tmpfs none /proc && exec \"$0\" \"$@\""]
            let server = try TestServer(.martlet, wrapper: hidden)
            try await server.start()

            let client = try server.client()
            try await client.put("a", "b")
            #expect(try await client.get("a").count == 1)
            await client.close()

            let tool = hidden + [try Binaries.martlet() + "ctl"]
            #expect(try await Shell.run(tool + ["version"]).output.contains("API version"))
            #expect(try await Shell.run(tool + ["nonsense"]).errors.contains("nonsense"))
            #expect(try await HTTPProbe.get(port: server.clientPort, "/metrics").status == 200)
            await server.discard()
        }
    }
}
