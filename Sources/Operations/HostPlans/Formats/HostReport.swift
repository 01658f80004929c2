import MartletPrimitives

/// The result of `setup`, `invite` or `join` for a script. Released fields and their values keep their meaning. The
/// only secret in it is the join code.
package struct HostReport: Sendable {
    /// In a dry run, this says whether the command would change anything.
    package var hasChanged = false
    package var risks: [HostPlan.Risk] = []
    package var warnings: [String] = []
    package var code = ""
    package var error = ""
    /// The host as the command leaves it; nil if it cannot be inspected.
    package var host: HostFacts?

    package init() {}

    package var json: String {
        var json = JSONText()
        json.object { json in
            json.field("changed", hasChanged)
            json.field("risks", array: { for risk in risks { $0.value(risk.rawValue) } })
            json.field("warnings", array: { for warning in warnings { $0.value(warning) } })
            json.field("code", unlessEmpty: code)
            json.field("error", unlessEmpty: error)
            if let host { json.field("host", object: { host.writeState(to: &$0) }) }
        }
        return json.text
    }
}

extension HostFacts {
    fileprivate func writeState(to json: inout JSONText) {
        json.field("name", memberName)
        json.field("addresses", array: { for address in addresses { $0.value(address) } })
        json.field("data", placeOfData)
        json.field("clusterUID", store?.cluster?.uid ?? k3s.cluster?.uid ?? "")
        json.field("setUp", state.isSetUp)
        json.field("storeOnly", state.role == .storeOnly)
        json.field("unfinished", unfinishedCommand)

        json.field("memberID", store?.own?.id.hex() ?? "")
        json.field("copy", state.membership == .copy)
        json.field("serves", store?.contents != nil)
        json.field("majority", store?.hasQuorum == true)

        let members = [store?.own].compactMap { $0 } + (store?.others ?? [])
        json.field("members", array: { for member in members { member.write(to: &$0) } })
    }

    private var placeOfData: String {
        let hasEtcdPeers = k3s.etcd.map { !$0.others.isEmpty || $0.isRemoved } ?? false
        if hasEtcdPeers { return "shared-etcd" }
        if case .importing(let datastore) = state.progress { return datastore.rawValue }

        let hasK3sRun = installed.contains(.k3s) && (k3s.hasRun || k3s.token != nil)
        return switch state.holder {
        case .nobody where hasK3sRun: "elsewhere"
        case .nobody: "none"
        case .k3s(let datastore): datastore.rawValue
        case .formerEtcdPeers: "left-etcd"
        case .lostStore: "lost"
        case .store, .detachedStore: "store"
        case .both: "both"
        }
    }

    private var unfinishedCommand: String {
        switch state.progress {
        case .idle: ""
        case .untried, .changing, .adopting, .emptying, .bootstrapping, .importing, .importAbandoned, .importedEtcd:
            "setup"
        case .joining, .joined: "join"
        case .restoring, .restored: "restore"
        case .leavingEtcd, .leaving, .returnedToEtcd, .left: "leave"
        }
    }
}

extension StoreFacts.Member {
    fileprivate func write(to json: inout JSONText) {
        json.object { json in
            json.field("id", id.hex())
            json.field("name", name)
            json.field("address", MemberURL.host(of: peerURL) ?? "")
            json.field("learner", isLearner)
            json.field("storeOnly", isStoreOnly)
        }
    }
}
