import Client
import Diagnosis
import NIOCore
import Primitives
import Transport

extension EtcdClient {
    /// The time for a scan of all keys. `--command-timeout` is meant for single calls.
    private static let scanTimeout = TimeAmount.minutes(10)

    /// Reads a report of the console. Returns nil if the endpoint has no console, as etcd has none.
    func consoleReport<Answer: Report>(
        _ target: String, timeout: TimeAmount? = nil
    ) async throws(ClientError) -> Answer? {
        var request = HTTPClient.Request("/console/api/" + target)
        request.headers = [("Sec-Martlet-Tool", "martletctl")]
        let answer = try await send(request, timeout: timeout ?? configuration.requestTimeout)
        if answer.status == 404 { return nil }
        guard answer.status == 200 else {
            throw ClientError(.unavailable, String(answer.text.prefix(200).prefix { !$0.isNewline }))
        }
        do { return try Answer(json: answer.body) } catch {
            throw ClientError(.internal, "the console's answer cannot be read: \(error)")
        }
    }

    /// Has the member sum up its store by resource.
    ///
    /// - Parameter revision: Later writes count as recent.
    func consoleUsage(root: String, since revision: Int = .max) async throws(ClientError) -> UsageReport? {
        let root = root.utf8.map { "%" + $0.hex(width: 2) }.joined()
        return try await consoleReport("usage?root=\(root)&since=\(revision)", timeout: Self.scanTimeout)
    }
}
