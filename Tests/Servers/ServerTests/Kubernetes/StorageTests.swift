import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import MartletTransport
import Testing

extension ServerTests {
    /// Compares the limits that the API server's storage layer meets with etcd's. The conformance suite checks its
    /// requests. Source: docs/internals/kubernetes-contract.md, section 2.
    @Suite("Kubernetes storage") struct KubernetesStorage {
        private static func text(_ error: ClientError?) -> String {
            error.map { "\($0.code.rawValue) \($0.message)" } ?? "OK"
        }

        /// etcd reports these errors before it writes. Martlet must do the same, with the same texts.
        @Test("limits have the same values and errors as in etcd")
        func limits() async throws {
            try await withBothServers { martlet, etcd in
                var answers: [[String]] = []
                for server in [etcd, martlet] {
                    let client = try server.client()
                    var lines: [String] = []

                    for bytes in [1_572_000, 1_572_863, 1_572_864, 1_600_000, 2_097_000, 2_200_000, 4_000_000] {
                        let error = await failure { try await client.put("big", Data(count: bytes)) }
                        lines.append("\(bytes) bytes: " + Self.text(error))
                    }

                    for count in [127, 128, 129] {
                        var request = Etcdserverpb_TxnRequest()
                        for number in 0..<count {
                            var put = Etcdserverpb_RequestOp()
                            put.requestPut.key = Data("t\(number)".utf8)
                            request.success.append(put)
                        }
                        let error = await failure { _ = try await client.txn(request) }
                        lines.append("\(count) operations: " + Self.text(error))
                    }

                    for ttl in [Int64.min, -1, 0, 1, 9_000_000_000, 9_000_000_001, .max] {
                        var request = Etcdserverpb_LeaseGrantRequest()
                        request.ttl = ttl
                        let error = await failure { lines.append("\(try await client.leaseGrant(request).ttl)") }
                        lines.append("TTL \(ttl): " + Self.text(error))
                    }

                    answers.append(lines)
                    await client.close()
                }

                #expect(answers[1] == answers[0])
            }
        }
    }
}
