/// What a script must know before it agrees to a plan. Each answer follows from the steps, so no plan can omit one.
extension HostPlan {
    /// A consequence that only the cluster's owner can accept. Scripts rely on the raw values.
    package enum Risk: String, Sendable {
        case movesDataAside = "moves-data-aside"
        case continuesWithoutMajority = "continues-without-majority"
        case replacesRunningMember = "replaces-running-member"
    }

    /// Returns false if the plan only checks and reports.
    package func changesAnything(on host: HostFacts) -> Bool {
        foreseenSteps.contains { step in
            switch step {
            case .mark(nil): host.state.progress != .idle
            case .invite, .inviteStoreOnly: true
            default: step.effect == .reversible || step.effect == .irreversible
            }
        }
    }

    package func risks(on host: HostFacts) -> [Risk] {
        foreseenSteps.compactMap { $0.risk(on: host) }.distinct
    }
}

extension Step {
    fileprivate func risk(on host: HostFacts) -> HostPlan.Risk? {
        switch self {
        case .moveAsideStore where host.hasStoreThatMatters, .moveAsideK3s:
            return .movesDataAside
        case .startMember(.forceNewCluster):
            return .continuesWithoutMajority
        case .invite(let replaced, _), .inviteStoreOnly(let replaced, _):
            let old = host.store?.others.first { $0.id == replaced }
            guard let old, host.responding.contains(old.peerURL) else { return nil }
            return .replacesRunningMember
        default:
            return nil
        }
    }
}

extension HostFacts {
    /// False for an empty store, and for the partial copy that an interrupted import has left.
    fileprivate var hasStoreThatMatters: Bool {
        guard let store else { return false }
        if case .importing = state.progress { return false }

        let isEmpty = store.others.isEmpty && store.cluster?.keyCount == 0
        return !isEmpty
    }
}
