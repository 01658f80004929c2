import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// `martletctl` reads values and passwords from a pipe.
    @Suite("the tool's standard input") struct StandardInputTests {
        /// Runs a shell script in which `ctl` is the tool, connected to `server`.
        private func run(_ script: String, at server: TestServer) async throws -> Shell.Result {
            let flags = "--endpoints \(server.endpoint) --command-timeout=60s"
            let tool = "ctl() { '\(try Binaries.martlet())ctl' \(flags) \"$@\"; }"
            return try await Shell.run(["sh", "-ec", tool + "\n" + script], atMost: .seconds(180))
        }

        @Test("a non-blocking pipe is read to its end, and a failed read is reported")
        func values() async throws {
            try await withServer { server in
                let script = """
                    (printf one; sleep 1; printf two) | (dd iflag=nonblock count=0 status=none; ctl put key)
                    ctl get key
                    ctl put key </
                    """
                let result = try await run(script, at: server)

                #expect(result.output == "OK\nkey\nonetwo\n")
                #expect(result.exitStatus == 128)
                #expect(result.errors.contains("cannot read standard input"))
            }
        }

        @Test("a piped password needs no newline, and leaves the later lines unread")
        func passwords() async throws {
            try await withServer(.martlet, ["--bcrypt-cost=4"]) { server in
                let script = #"""
                    printf first | ctl user add root --interactive=false
                    ctl auth enable
                    printf second | ctl --user root:first user passwd root --interactive=false
                    printf 'third\nthird\n' | ctl --user root:second user passwd root
                    printf 'third\nrest' | (ctl --user root put key value; cat)
                    """#
                let result = try await run(script, at: server)
                #expect(result.output.hasSuffix("OK\nrest"), "\(result)")
                #expect(!result.errors.contains("Warning"), "\(result)")

                let empty = try await run("ctl --user root:third user add ann --interactive=false", at: server)
                #expect(empty.exitStatus == 0)
                #expect(empty.errors.contains("the password is empty"))
            }
        }
    }
}
