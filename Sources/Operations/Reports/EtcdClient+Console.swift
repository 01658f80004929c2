package import MartletClient
package import MartletDiagnosis
import MartletPrimitives
import MartletTransport
package import NIOCore

extension EtcdClient {
    /// The timeout for a scan of all keys. `--command-timeout` is meant for single calls.
    private static let scanTimeout = TimeAmount.minutes(10)

    /// Fetches a report from a member's console. Returns nil if the endpoint has no console (etcd has none).
    package func consoleReport<Response: Report>(
        _ target: String, timeout: TimeAmount? = nil
    ) async throws(ClientError) -> Response? {
        var request = HTTPClient.Request("/console/api/" + target)
        request.headers = [("Sec-Martlet-Tool", "martletctl")]
        let response = try await send(request, timeout: timeout ?? configuration.requestTimeout)

        if response.status == 404 { return nil }
        guard response.status == 200 else {
            throw ClientError(.unavailable, String(response.text.prefix(200).prefix { !$0.isNewline }))
        }
        do { return try Response(json: response.body) } catch {
            throw ClientError(.internal, "the console's response cannot be read: \(error)")
        }
    }

    /// Asks the member for its store's usage by resource.
    ///
    /// - Parameter revision: Writes after this revision count as recent.
    package func consoleUsage(root: String, since revision: Int = .max) async throws(ClientError) -> UsageReport? {
        let root = root.utf8.map { "%" + $0.hex(width: 2) }.joined()
        return try await consoleReport("usage?root=\(root)&since=\(revision)", timeout: Self.scanTimeout)
    }
}
