import Foundation
import MartletTestSupport
import Testing

extension ServerTests {
    /// Tests clients that wait for a lock or in an election.
    /// The JSON gateway takes keys in base64: `YQ==` is "a", and `YS8=` to `YTA=` is the range of the prefix "a/".
    @Suite("waiting for locks") struct WaitingTests {
        /// Waits until the lock or election `a` has `count` keys.
        private func waitForKeys(_ count: Int, _ server: TestServer, isAuthenticated: Bool = false) async throws {
            try await eventually("\(count) keys") {
                let token = isAuthenticated ? try await server.token(of: "root") : nil
                let range = #"{"key":"YS8=","range_end":"YTA=","count_only":true}"#
                let answer = try await server.gateway("kv/range", range, token: token).body
                return answer.contains(#""count":"\#(count)""#)
            }
        }

        @Test("a wait outlasts its token", arguments: ["lock/lock", "election/campaign"])
        func lostToken(_ path: String) async throws {
            try await withServer(.martlet, ["--bcrypt-cost=4"]) { server in
                let root = try await server.enableAuthentication()
                for (path, body) in [
                    ("auth/user/add", #"{"name":"ann","password":"p"}"#), ("auth/role/add", #"{"name":"r"}"#),
                    ("auth/role/grant", #"{"name":"r","perm":{"permType":2,"key":"YS8=","range_end":"YTA="}}"#),
                    ("auth/user/grant", #"{"user":"ann","role":"r"}"#), ("lease/grant", #"{"TTL":600,"ID":1}"#),
                    ("lease/grant", #"{"TTL":600,"ID":2}"#), (path, #"{"name":"YQ==","lease":1}"#),
                ] {
                    #expect(try await server.gateway(path, body, token: root).status == 200, "\(path)")
                }

                let first = try await server.token(of: "ann")
                async let standby = server.gateway(path, #"{"name":"YQ==","lease":2}"#, token: first)
                try await waitForKeys(2, server, isAuthenticated: true)

                // A new password ends all tokens of the user, as their time would.
                _ = try await server.gateway("auth/user/changepw", #"{"name":"ann","password":"p"}"#, token: root)
                #expect(try await server.gateway(path, #"{"name":"YQ=="}"#, token: first).status != 200)

                _ = try await server.gateway("lease/revoke", #"{"ID":1}"#, token: root)
                let granted = try await standby
                #expect(granted.status == 200)

                // A user who has lost the permission gets no lock, and leaves no key in the way.
                let second = try await server.token(of: "ann")
                async let refused = server.gateway(path, #"{"name":"YQ=="}"#, token: second)
                try await waitForKeys(2, server, isAuthenticated: true)

                _ = try await server.gateway("auth/user/revoke", #"{"name":"ann","role":"r"}"#, token: root)
                _ = try await server.gateway("lease/revoke", #"{"ID":2}"#, token: root)
                let refusal = try await refused
                #expect(refusal.body.contains("permission denied"))

                try await eventually("no key is left") {
                    let answer = try await server.gateway(
                        "kv/range", #"{"key":"YS8=","range_end":"YTA="}"#, token: root)
                    return answer.status == 200 && !answer.body.contains("kvs")
                }
            }
        }

        @Test("waiters get the lock in their order, skip lost ones, and share a watch on each event loop")
        func order() async throws {
            let count = 60
            try await withServer { server in
                try await withThrowingTaskGroup(of: (Int, HTTPProbe.Response).self) { waiters in
                    for id in 1...count {
                        _ = try await server.gateway("lease/grant", #"{"TTL":600,"ID":\#(100 - id)}"#)
                        waiters.addTask {
                            (id, try await server.gateway("lock/lock", #"{"name":"YQ==","lease":\#(100 - id)}"#))
                        }
                        try await waitForKeys(id, server)
                    }

                    let holder = try await waiters.next()
                    #expect(holder?.0 == 1)
                    #expect(
                        try await HTTPProbe.metric(port: server.clientPort, "etcd_debugging_mvcc_watcher_total") <= 16)

                    // Every second waiter loses its lease.
                    for id in stride(from: count, to: 0, by: -2) {
                        _ = try await server.gateway("lease/revoke", #"{"ID":\#(100 - id)}"#)
                        guard let (waiter, answer) = try await waiters.next() else { throw TestFailure("no waiter") }
                        #expect(waiter == id)
                        #expect(answer.body.contains("session is expired"))
                    }

                    // The others get the lock one after another.
                    for id in stride(from: 3, to: count, by: 2) {
                        _ = try await server.gateway("lease/revoke", #"{"ID":\#(100 - (id - 2))}"#)
                        guard let (waiter, answer) = try await waiters.next() else { throw TestFailure("no waiter") }
                        #expect(waiter == id)
                        #expect(answer.status == 200)
                    }
                }

                #expect(try await HTTPProbe.metric(port: server.clientPort, "etcd_debugging_mvcc_watcher_total") == 0)
            }
        }
    }
}
