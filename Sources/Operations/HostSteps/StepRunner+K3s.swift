import MartletClient
import MartletEtcdAPI
import MartletHost
import MartletHostPlans
import MartletToolSupport

/// The check that k3s serves the right cluster from the right datastore.
extension StepRunner {
    private static let k3sSeconds = 300
    /// k3s may exit a few times while its store elects a leader.
    private static let k3sRestartsMax = 5
    private static let writeSeconds = 15

    /// - Parameter uid: The UID of the expected cluster; nil for the cluster in the store.
    func checkK3s(uid: String?) async throws {
        let host = try HostInspector.files()
        let served = try await awaitK3s(host.k3s)
        let stored = host.isK3sAttached ? try await StoreConnector.withClient { try await $0.cluster().uid } : nil
        if let expected = uid ?? stored, served != expected {
            throw CommandError.failure(
                "k3s serves the cluster \(served.prefix(8)), and not \(expected.prefix(8)). " + Self.otherDatastore)
        }

        guard host.isK3sAttached else { return }
        // An imported SQLite database has the same UID as the store, so only a write shows which one k3s uses.
        try await checkWriteArrives(host)

        let (status, output) = try K3sInspector.kubectl(
            ["get", "secrets", "--all-namespaces", "--output=name"], of: host.k3s)
        guard status != 0 else { return }
        throw CommandError.failure(
            "k3s cannot read its Secrets: \(output). If the cluster encrypts them, k3s needs the same "
                + "`secrets-encryption` or `encryption-provider-config` as before, in \(layout.k3sSettings)")
    }

    private static let otherDatastore =
        "Look for another datastore or data-dir in `systemctl cat k3s` and /etc/rancher/k3s"

    /// Waits until k3s serves, and returns the UID of its cluster.
    private func awaitK3s(_ k3s: K3sFacts) async throws -> String {
        var problem = "it has not started"
        let restartsBefore = try UnitState(.k3s).restartCount

        // The closure returns nil to keep waiting, and `.some(nil)` to give up.
        let response: String?? = try await poll(forSeconds: Self.k3sSeconds) {
            let state = try UnitState(.k3s)
            let keepsRestarting = state.restartCount >= restartsBefore + Self.k3sRestartsMax
            let hasFailed = state.hasEnded && !state.isRunning
            if keepsRestarting || hasFailed {
                problem = "it does not stay up"
                return .some(nil)
            }
            guard state.isActive else { return nil }
            switch try K3sInspector.servedUID(of: k3s) {
            case .success(let uid): return uid
            case .failure(let error): problem = "it does not respond: \(error)"
            }
            return nil
        }

        if let uid = response ?? nil { return uid }
        let log = try UnitState.reason(of: .k3s, since: beginning)
        throw CommandError.failure("\(problem). `journalctl -u k3s` ends with:\n\(log)")
    }

    /// Creates an object through k3s, which must appear in the store.
    private func checkWriteArrives(_ host: HostFacts) async throws {
        let name = "martlet-check-" + host.hostName.filter { $0.isLetter || $0.isNumber }
        let object = ["configmap", name, "--namespace=kube-system"]
        func remove() { _ = try? K3sInspector.kubectl(["delete"] + object + ["--ignore-not-found"], of: host.k3s) }

        let before = try await StoreConnector.withClient { try await $0.status().header.revision }
        var refusal = ""
        let isCreated: Bool? = try await poll(forSeconds: Self.writeSeconds) {
            let (status, output) = try K3sInspector.kubectl(["create"] + object, of: host.k3s)
            if status == 0 { return true }
            refusal = output
            remove()
            return nil
        }
        guard isCreated == true else { return try await accept(refusal, on: host) }
        defer { remove() }

        let stored = try await StoreConnector.withClient {
            try await $0.entry("/registry/configmaps/kube-system/" + name)
        }
        if (stored?.modRevision ?? 0) <= before {
            throw CommandError.failure("a write of k3s does not arrive in this store. " + Self.otherDatastore)
        }
    }

    /// Tolerates a refused test write, which a policy or a webhook may have denied. If k3s serves while SQLite is
    /// blocked, it must be using this store.
    private func accept(_ refusal: String, on host: HostFacts) async throws {
        let key = "/martlet/check"
        try await StoreConnector.withClient { client in
            try await client.set(key, to: [], forSeconds: 60)
            try await client.remove(key)
        }

        guard host.k3s.isSQLiteBlocked, try UnitState(.k3s).isActive else {
            throw CommandError.failure("k3s accepts no writes: \(refusal). See `journalctl -u k3s`")
        }
        Line("warning", "k3s serves, and the store accepts writes, but k3s refuses a test write: \(refusal)").print()
    }
}
