/// A version of the store: the revision of a write. It increases with every write in the store.
///
/// The version is encoded as a string, as in Kubernetes.
public struct ResourceVersion: RawRepresentable, Sendable, Hashable, Comparable, CustomStringConvertible {
    /// The store's revision, from 1.
    public let rawValue: Int64

    public init(rawValue: Int64) { self.rawValue = rawValue }

    /// Parses the decimal form; nil unless it is a whole number of at least 0.
    public init?(_ text: some StringProtocol) {
        guard let value = Int64(text), value >= 0 else { return nil }
        rawValue = value
    }

    public var description: String { String(rawValue) }

    public static func < (left: ResourceVersion, right: ResourceVersion) -> Bool { left.rawValue < right.rawValue }
}

extension ResourceVersion: ExpressibleByIntegerLiteral {
    public init(integerLiteral value: Int64) { rawValue = value }
}

extension ResourceVersion: Codable {
    public init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        let text = try container.decode(String.self)
        guard let version = ResourceVersion(text) else {
            throw DecodingError.dataCorruptedError(
                in: container, debugDescription: "a resource version is a whole number, not \"\(text)\"")
        }
        self = version
    }

    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(description)
    }
}

/// The required freshness of a read.
public enum ReadVersion: Sendable, Hashable {
    /// Includes every write before the call: a linearizable read.
    case mostRecent
    /// The endpoint's state, which may be old: a serializable read.
    case any
    /// This version or a newer one. Fails with `tooLargeResourceVersion` if the store has not reached it.
    case notOlderThan(ResourceVersion)
    /// Exactly this version. Fails with `expired` if it has been compacted.
    case exact(ResourceVersion)
}
