import Glibc
import MartletClient
import MartletDiagnosis
import MartletEtcdAPI
import MartletHost
import MartletHostPlans
import MartletIOInterfaces
import MartletReports
import MartletTransport
import NIOCore
package import RemoteStore

/// Asks the volatile store, and looks for signs that more than a single server uses it.
struct VolatileCheck {
    static let rules: [Rule] = [.volatileStoreShared, .volatileStoreDown, .volatileStoreFails, .volatileStoreGrows]
    private static let pageNodes = 100

    let store: ObjectStore
    let global: any ClientOptions
    /// The host on which the doctor runs; nil unless the examined endpoints lead to this host's service.
    let host: OwnHost?
    let k3s: K3sFacts?

    /// Adds its finding to the verdict. Reads two keys unless there is a sign of a volatile store.
    func run(_ verdict: inout Verdict) async throws {
        let socket = try await store.visibleText(at: VolatileUse.socketKey) ?? VolatileUse.defaultSocket
        var use = VolatileUse()
        use.isSetUp = host?.record != nil
        use.isNamedByK3s = k3s?.hasOverride(to: socket)
        guard try await store.visibleText(at: VolatileUse.key) != nil || use.isNamedByK3s == true else { return }

        // Any client can write that key, so the doctor connects only to a Unix socket, and sends no credentials.
        guard let endpoint = Endpoint(socket), case .unix(let path) = endpoint.address, global.namesThisMachine else {
            return verdict.skip(Self.rules, "the volatile store (run the doctor on the member's host)")
        }

        let hasSocket = access(path, F_OK) == 0
        if access(path, W_OK) != 0, errno == EACCES {
            return verdict.skip(Self.rules, "the volatile store (only root may open its socket)")
        }

        use.hasTraces =
            hasSocket || host.map { ServiceSettings.isEnabled("martlet-volatile.service", root: $0.root) } == true

        do throws(ClientError) {
            let (errors, report) = try await ask(endpoint)
            use.errors = errors
            if let finding = report?.volatileGrowthFinding { verdict.add([finding]) }
        } catch {
            use.failure = error.description
        }

        use.freeBytes = DiskUse(of: parentDirectory(of: path))?.freeBytes
        use.memberCount = try await store.storage.client.memberList().members.count
        use.durableAPIServerCount = Int(try await store.storage.count(store.root + "masterleases/"))
        use.serverNodeCount = try await serverNodeCount()
        if let finding = use.finding { verdict.add([finding]) }
    }

    /// Returns the volatile store's errors, and its report unless its console is off.
    private func ask(_ endpoint: Endpoint) async throws(ClientError) -> (errors: [String], report: MemberReport?) {
        var configuration = EtcdClient.Configuration(endpoints: [endpoint])
        configuration.requestTimeout = store.storage.client.configuration.requestTimeout

        // Connect directly first, because the client would retry until its timeout and then report no reason.
        let dialer = try Dialer(endpoint, tls: nil, timeout: configuration.requestTimeout)
        await (try await dialer.connect(on: global.eventLoops)).close()

        let client = EtcdClient(configuration, group: global.eventLoops)
        do throws(ClientError) {
            let status = try await client.status()
            var report: MemberReport? = try? await client.consoleReport("member")
            var managers = FieldManagers(client: client)
            await managers.add(to: &report)
            await client.close()
            return (status.errors, report)
        } catch {
            await client.close()
            throw error
        }
    }

    private func serverNodeCount() async throws(ObjectStoreError) -> Int {
        var count = 0
        var start: [UInt8]?
        while true {
            let page = try await store.storage.page(store.root + "minions/", from: start, limit: Self.pageNodes)
            count += page.records.compactMap { StoredNode($0.value) }.count { $0.isServer && !$0.isDown }
            guard page.count > page.records.count, let last = page.records.last else { return count }
            start = last.keyBytes + [0]
        }
    }
}

extension ObjectStore {
    /// The value of a key; nil if it is missing, or if the user's role covers only other keys.
    package func visibleText(at key: String) async throws(ObjectStoreError) -> String? {
        do throws(ObjectStoreError) {
            return try await storage.get(key).record.map { String(decoding: $0.value, as: UTF8.self) }
        } catch {
            if error.code == .forbidden { return nil }
            throw error
        }
    }
}

extension ClientOptions {
    /// True if every endpoint is a socket or on loopback.
    var namesThisMachine: Bool {
        ((try? endpointList()) ?? []).allSatisfy { ServerURL(endpoint: $0)?.isLoopback ?? true }
    }
}
