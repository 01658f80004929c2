package import MartletTransport

/// A failed call: the gRPC status code and its text. etcd's texts are part of its API, so callers may compare them.
package struct ClientError: Error, Sendable, Hashable, CustomStringConvertible {
    package var code: RPCCode
    package var message: String
    /// True if further attempts fail in the same way until a certificate or an address is changed.
    package var isLasting = false

    package init(_ code: RPCCode, _ message: String) {
        self.code = code
        self.message = message
    }

    package init(_ status: RPCStatus) { self.init(status.code, status.message) }

    /// True when the deadline passed at the client or at the server. The text is the one that Go clients print.
    package var isDeadlineExceeded: Bool { code == .deadlineExceeded }

    /// True if the same call may succeed later, or at another member.
    package var isTemporary: Bool { !isLasting && (code == .unavailable || isDeadlineExceeded) }

    /// True if the request exceeds the server's size limit, or a message exceeds that of gRPC.
    package var isTooLarge: Bool { message.contains("too large") || message.contains("larger than max") }

    /// True if a transaction exceeds the server's limit of operations.
    package var hasTooManyOperations: Bool { message.contains("too many operations") }

    package var description: String { isDeadlineExceeded ? "context deadline exceeded" : message }
}
