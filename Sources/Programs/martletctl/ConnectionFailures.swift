import Client
import NIOConcurrencyHelpers
import ToolSupport

/// The connection failures of a command. They explain a timeout, whose own error has no reason. Any thread may use this
/// type.
enum ConnectionFailures {
    private static let reasons = NIOLockedValueBox<[(endpoint: String, reason: String)]>([])

    /// Stores the latest failure of an endpoint. A timeout does not replace an earlier reason, because a timeout is
    /// less informative.
    static func note(_ endpoint: Endpoint, _ error: ClientError) {
        let isTimeout = error.message.hasSuffix(": timed out")
        reasons.withLockedValue { reasons in
            let name = endpoint.description
            if let index = reasons.firstIndex(where: { $0.endpoint == name }) {
                if !isTimeout { reasons[index].reason = error.message }
            } else {
                reasons.append((name, error.message))
            }
        }
    }

    /// Prints the connection failures to stderr if the command ended with a timeout.
    static func explain(_ error: CommandError) {
        guard error.message.hasSuffix("context deadline exceeded") else { return }
        for (endpoint, reason) in reasons.withLockedValue({ $0 }) {
            Output.error("cannot connect to \(endpoint): \(reason)")
        }
    }
}
