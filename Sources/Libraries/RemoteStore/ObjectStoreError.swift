import MartletClient
import MartletTransport

/// The error of a failed call.
public struct ObjectStoreError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The kinds of failure that programs handle differently.
    public enum Code: String, Sendable, Hashable, CaseIterable {
        /// An object of this name exists already.
        case alreadyExists
        /// There is no object of this name.
        case notFound
        /// The object does not meet the preconditions: it has another uid or another resource version.
        case conflict
        /// The requested history has been compacted (HTTP 410 Gone). List again.
        case expired
        /// The store has not reached the requested resource version.
        case tooLargeResourceVersion
        /// The call has an invalid argument: a name, a token, or an object that cannot be encoded.
        case invalid
        /// The codec cannot decode the stored bytes.
        case undecodable
        /// The object exceeds the store's size limit.
        case objectTooLarge
        /// The store is out of space or overloaded.
        case exhausted
        /// Authentication failed, or the client has no permission.
        case forbidden
        /// No endpoint responds. A failed write may have been executed.
        case unavailable
        /// The store did not respond in time. A failed write may have been executed.
        case timedOut
        /// The task was cancelled or the store was closed.
        case cancelled
        /// Any other failure, which is a defect in the client or the server.
        case other
    }

    /// The kind of failure.
    public let code: Code
    /// A description in one line.
    public let message: String
    /// The key of the object, if the error is about one.
    public var key: String?
    /// The version of the object after `conflict`; the version of the store after `tooLargeResourceVersion`.
    public var currentResourceVersion: ResourceVersion?
    /// After `expired` in a paged list: a token that continues at a newer version. The pages then belong to different
    /// versions.
    public var inconsistentContinueToken: String?

    /// Makes an error, for codecs and tests.
    public init(_ code: Code, _ message: String, key: String? = nil) {
        self.code = code
        self.message = message
        self.key = key
    }

    /// Message and key.
    public var description: String { key.map { "\($0): \(message)" } ?? message }
}

extension ObjectStoreError {
    /// Converts the server's error.
    init(_ error: ClientError, key: String? = nil) {
        let code: Code =
            switch error.code {
            case .outOfRange where error.message.contains("required revision has been compacted"): .expired
            case .outOfRange where error.message.contains("required revision is a future revision"):
                .tooLargeResourceVersion
            case .invalidArgument where error.message.contains("request is too large"): .objectTooLarge
            case .resourceExhausted: .exhausted
            case .permissionDenied, .unauthenticated: .forbidden
            case .unavailable: .unavailable
            case .deadlineExceeded: .timedOut
            case .cancelled: .cancelled
            default: .other
            }
        self.init(code, error.description, key: key)
    }

    static func invalid(_ message: String) -> ObjectStoreError { ObjectStoreError(.invalid, message) }
}
