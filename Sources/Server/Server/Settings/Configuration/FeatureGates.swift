import MartletPrimitives

/// A name in `--feature-gates`. Source: docs/internals/etcd-behaviour.md, section 5.
enum FeatureGate: String, CaseIterable, Sendable {
    case allAlpha = "AllAlpha"
    case allBeta = "AllBeta"
    case compactHashCheck = "CompactHashCheck"
    case fastLeaseKeepAlive = "FastLeaseKeepAlive"
    case initialCorruptCheck = "InitialCorruptCheck"
    case leaseCheckpoint = "LeaseCheckpoint"
    case leaseCheckpointPersist = "LeaseCheckpointPersist"
    case priorityRequest = "PriorityRequest"
    case setMemberLocalAddress = "SetMemberLocalAddr"
    case stopServiceOnDefragment = "StopGRPCServiceOnDefrag"
    case sharedTransactionBuffer = "TxnModeWriteWithSharedBuffer"

    /// Beta gates are on by default, alpha gates are off.
    var isBeta: Bool { self == .allBeta || self == .fastLeaseKeepAlive || self == .sharedTransactionBuffer }

    /// The reason why the gate changes nothing in Martlet; nil if it has an effect.
    var reasonForNoEffect: String? {
        switch self {
        case .allAlpha, .allBeta, .compactHashCheck, .initialCorruptCheck, .setMemberLocalAddress,
            .stopServiceOnDefragment:
            nil
        case .fastLeaseKeepAlive: "there is only one way to renew a lease"
        case .leaseCheckpoint, .leaseCheckpointPersist: "remaining times of leases are always kept"
        case .priorityRequest: "expired leases are revoked without the limits for clients"
        case .sharedTransactionBuffer: "reads never wait for writes"
        }
    }
}

/// The values of the feature gates. A gate's own setting overrides `AllAlpha` and `AllBeta`, in any order.
struct FeatureGates: Sendable {
    private var given: [FeatureGate: Bool] = [:]

    subscript(gate: FeatureGate) -> Bool {
        get { given[gate] ?? given[gate.isBeta ? .allBeta : .allAlpha] ?? (gate.isBeta && gate != .allBeta) }
        set { given[gate] = newValue }
    }

    /// Applies a list of the form `GATE=BOOL,...`. Returns the gates that the list names.
    mutating func set(_ list: String) throws(ConfigurationError) -> [FeatureGate] {
        var gates: [FeatureGate] = []
        for part in list.split(separator: ",") {
            let nameAndValue = part.split(separator: "=", maxSplits: 1).map(\.trimmed)
            guard nameAndValue.count == 2 else {
                throw ConfigurationError("missing bool value for \(part): write GATE=true or GATE=false")
            }
            guard let gate = FeatureGate(rawValue: nameAndValue[0]) else {
                throw ConfigurationError("unrecognized feature gate: \(nameAndValue[0])")
            }
            guard let value = Flag.truth(of: nameAndValue[1]) else {
                throw ConfigurationError("invalid value of \(part): use true or false")
            }

            given[gate] = value
            gates.append(gate)
        }
        return gates
    }
}
