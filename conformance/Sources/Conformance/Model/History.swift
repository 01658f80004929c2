import FoundationEssentials

/// All that the clients of one round have sent and received. Keys lack the round's prefix, and times count from the
/// round's start.
struct History: Sendable {
    var writes: [Write] = []
    var reads: [Read] = []
    /// The responses of each watch, in order. A watch that resumes counts as a new one.
    var watches: [[Delivery]] = []
    /// The compactions that were requested, whatever their outcome.
    var compactions: [(revision: Int64, time: Duration)] = []
    var restarts: [Remark] = []
    /// True if another client may have compacted any of the round's revisions.
    var mayHaveForeignCompactions = false
    /// The revision of the round's last write, if the witness has run up to it without a gap. The witness is a watch of
    /// all keys. Only its events tell when a lease has expired, and what became of a write without a response.
    var witnessedRevision: Int64?

    /// The times at which a request was sent and its response was received.
    struct Span: Sendable {
        var start: Duration
        var end: Duration
    }

    /// Stands for a value, which is too large to keep. No two writes have the same label.
    struct Content: Sendable, Hashable {
        let label: String
        let size: Int
        private let digest: Int

        init(_ value: Data) {
            var hasher = Hasher()
            value.withUnsafeBytes { hasher.combine(bytes: $0) }
            digest = hasher.finalize()
            size = value.count
            label = String(decoding: value.prefix(12).prefix { $0 > 0x20 && $0 < 0x7f }, as: UTF8.self)
        }
    }

    /// The fields of a stored pair that an API server reads.
    struct Row: Sendable, Equatable {
        var key: String
        var content: Content
        var revision: Int64
    }

    /// One key, or the keys of a prefix from `first` on. All names are ASCII, so strings compare as their bytes do.
    struct Keys: Sendable {
        var first: String
        var prefix: String?

        static func only(_ key: String) -> Keys { Keys(first: key) }
        static func under(_ prefix: String) -> Keys { Keys(first: prefix, prefix: prefix) }

        func contains(_ key: String) -> Bool {
            guard let prefix else { return key == first }
            return key >= first && key.hasPrefix(prefix)
        }
    }

    struct Lease: Sendable {
        var id: Int64
        var ttl: Int64
        var requested: Duration

        /// A store may count whole seconds, so the last second is not demanded.
        func mayHaveExpired(at time: Duration) -> Bool { time >= requested + .seconds(ttl - 1) }
    }

    /// A compare-and-swap.
    struct Write: Sendable {
        enum Outcome: Sendable {
            case succeeded(revision: Int64)
            /// The comparison has failed. Except for a creation, the response has the key's row, if there is one.
            case conflict(Row?)
            case leaseNotFound
            /// The write may take effect at any time after its start, or never.
            case unknown
        }

        var client: String
        var span: Span
        var key: String
        /// The mod revision that the key must have; 0 for a creation.
        var expected: Int64
        /// Nil for a deletion.
        var content: Content?
        var lease: Lease?
        var outcome: Outcome

        var revision: Int64? { if case .succeeded(let revision) = outcome { revision } else { nil } }
        var isUnknown: Bool { if case .unknown = outcome { true } else { false } }
    }

    struct Query: Sendable {
        enum Form: String, Sendable {
            case get, list, count
            case stream = "streamed list"
            case keys = "list of keys"
        }

        var form: Form
        var keys: Keys
        var limit = 0
        /// 0 asks for the present.
        var revision: Int64 = 0

        /// True if an API server takes the response's header as the revision of its rows.
        var usesHeader: Bool { revision == 0 && form != .count && form != .keys }
    }

    struct Page: Sendable {
        var revision: Int64
        var rows: [Row]
        var count: Int64
        var hasMore: Bool
    }

    struct Read: Sendable {
        var client: String
        var span: Span
        var query: Query
        /// Nil if the store has refused the revision as compacted.
        var page: Page?
    }

    struct Watch: Sendable {
        var client: String
        var keys: Keys
        var start: Int64
        /// The time at which the client has seen the store's confirmation of the watch.
        var confirmed = Duration.zero

        var isWitness: Bool { keys.prefix == "" }
    }

    struct Event: Sendable {
        var key: String
        var revision: Int64
        /// Nil for a deletion.
        var content: Content?
        var previous: Content?
        var isCreation: Bool
    }

    struct Delivery: Sendable {
        enum Message: Sendable {
            case event(Event)
            case progress(Int64)
            case compacted
        }

        var watch: Watch
        var time: Duration
        var message: Message
    }

    /// A call that only a report needs.
    struct Remark: Sendable {
        var span: Span
        var request: String
        var response: String
    }
}
