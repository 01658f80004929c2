package import MartletClient
import MartletEtcdAPI
package import MartletPrimitives
import MartletToolSupport

extension EtcdClient {
    /// Asks the cluster's CA for a token or a certificate.
    package func issue(_ what: String, for ttl: GoDuration, _ query: String = "") async throws -> String {
        let target = "/martlet/\(what)?seconds=\(ttl.nanoseconds / 1_000_000_000)\(query)"
        let response = try await send(
            HTTPClient.Request(method: "POST", target, body: []), timeout: configuration.requestTimeout)

        // A TLS port responds to plain HTTP with this text. A gRPC call then fails with a better error, which has
        // advice.
        if response.status == 400, response.text.hasPrefix("Client sent an HTTP request") { _ = try await status() }
        if response.status == 404 {
            throw CommandError.failure(
                "the cluster has no join tokens: it was not started with --cluster-init. In such a cluster, add "
                    + "members with `martletctl member add`, and issue certificates yourself")
        }
        guard response.status == 200 else {
            throw CommandError.failure(String(response.text.prefix(300).prefix { !$0.isNewline }))
        }
        return response.text
    }
}
