/// An operation on one key, as its client saw it.
package struct RegisterOperation: Sendable {
    package enum Kind: Sendable, Hashable {
        /// The operation read this value; nil means that the key did not exist.
        case read(String?)
        case write(String)
        case delete
        /// The operation wrote `new` if the value was `expected`. `succeeded` is nil if there was no response.
        case compareAndSet(expected: String?, new: String, succeeded: Bool?)
    }

    package var kind: Kind
    /// The times of the request and of the response, nanoseconds of one clock. `end` is nil if there was no response:
    /// the operation may have taken effect at any time after `start`, or not at all.
    package var start: UInt64
    package var end: UInt64?

    package init(_ kind: Kind, start: UInt64, end: UInt64?) {
        self.kind = kind
        self.start = start
        self.end = end
    }
}

/// Checks the linearizability of the operations on one register: each must have taken effect at one moment between its
/// request and its response. Source: Wing and Gong, "Testing and Verifying Concurrent Objects", 1993, with Lowe's set
/// of visited configurations.
package struct RegisterChecker {
    private let operations: [RegisterOperation]
    private var seen: Set<Configuration> = []

    /// A state of the search: the operations that have taken effect, and the register's value after them.
    private struct Configuration: Hashable {
        /// A bit set with one bit for each element of `operations`.
        var done: [UInt64]
        var value: String?
    }

    private init(_ operations: [RegisterOperation]) {
        self.operations = operations.sorted { $0.start < $1.start }
    }

    /// - Parameter initial: the value before the first operation; nil if the key did not exist.
    package static func isLinearizable(_ operations: [RegisterOperation], initial: String? = nil) -> Bool {
        var checker = RegisterChecker(operations)
        let words = (operations.count + 63) / 64
        return checker.search(Configuration(done: Array(repeating: 0, count: words), value: initial))
    }

    /// Searches depth first for an order that explains all responses. Operations without a response may be left out.
    private mutating func search(_ start: Configuration) -> Bool {
        var stack = [start]
        seen.insert(start)
        while let current = stack.popLast() {
            var earliestEnd = UInt64.max
            var isComplete = true
            for (index, operation) in operations.enumerated() where !Self.isDone(index, current) {
                guard let end = operation.end else { continue }
                isComplete = false
                earliestEnd = min(earliestEnd, end)
            }
            if isComplete { return true }

            for (index, operation) in operations.enumerated() where !Self.isDone(index, current) {
                // An operation that started after another one had ended comes later in the order.
                if operation.start > earliestEnd { break }
                for value in Self.effects(operation, current.value) {
                    var next = current
                    next.done[index / 64] |= 1 << UInt64(index % 64)
                    next.value = value
                    if seen.insert(next).inserted { stack.append(next) }
                }
            }
        }
        return false
    }

    private static func isDone(_ index: Int, _ configuration: Configuration) -> Bool {
        configuration.done[index / 64] & (1 << UInt64(index % 64)) != 0
    }

    /// Returns the values that the register may hold after the operation; empty if the operation is impossible on
    /// `value`.
    private static func effects(_ operation: RegisterOperation, _ value: String?) -> [String?] {
        switch operation.kind {
        case .read(let seen): return operation.end == nil || seen == value ? [value] : []
        case .write(let new): return [new]
        case .delete: return [nil]
        case .compareAndSet(let expected, let new, let succeeded):
            switch succeeded {
            case true?: return value == expected ? [new] : []
            case false?: return value != expected ? [value] : []
            case nil: return value == expected ? [new] : [value]
            }
        }
    }
}
