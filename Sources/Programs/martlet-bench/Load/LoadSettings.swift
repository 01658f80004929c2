import NIOCore

/// The size of a workload: calls, keys and values. A workload ignores the settings that it has no use for.
struct LoadSettings: Sendable {
    /// Calls in flight on each connection.
    var clients = 100
    /// Calls to measure; nil to measure for `duration`.
    var total: Int?
    var duration: TimeAmount? = .seconds(10)
    /// Time to run before measuring.
    var warmUp = TimeAmount.seconds(1)
    /// Calls per second; 0 for no limit.
    var rate = 0.0
    /// The number of digits after each key's prefix.
    var keyDigits = 8
    /// Number of different keys.
    var keyCount = 100_000
    /// Use the keys in order instead of at random.
    var isSequential = false
    var valueBytes = 256
    var isSerializable = false
    /// Seed of all random choices.
    var seed: UInt64 = 1

    /// The plan for the measured part of the run.
    var plan: LoadPlan { LoadPlan(clientsPerConnection: clients, total: total, duration: duration, rate: rate) }

    /// The plan for the warm-up.
    var warmUpPlan: LoadPlan { LoadPlan(clientsPerConnection: clients, total: nil, duration: warmUp, rate: rate) }

    /// The keys of one event loop. Loops draw different keys.
    func keys(loop: Int, of loops: Int, isSequential: Bool? = nil) -> KeySpace {
        let keys = KeySpace(
            count: keyCount, digits: keyDigits, isSequential: isSequential ?? self.isSequential,
            seed: seed &+ UInt64(loop) &* 0x9e37, first: keyCount / loops * loop)
        guard let keys else { preconditionFailure("\(keyDigits) digits are too few for \(keyCount) keys") }
        return keys
    }

    /// The parameters of workloads that choose among many keys, for the report.
    var keyParameters: [(name: String, value: String)] {
        [
            ("key-size", "\(keyDigits)"), ("val-size", "\(valueBytes)"), ("key-space-size", "\(keyCount)"),
            ("keys", isSequential ? "sequential" : "random"),
        ]
    }

    /// The parameter of workloads that read, for the report.
    var consistencyParameter: (name: String, value: String) { ("consistency", isSerializable ? "s" : "l") }
}
