import MartletClient
import MartletHost
import MartletHostPlans
import MartletKine

/// The work that is possible only after k3s has run on the store. k3s' unit runs it after each start, and the doctor's
/// timer before each check. It writes nothing unless something has changed.
package enum ServerUpkeep {
    package static func run() async throws {
        // A running host command does this work itself.
        guard HostLock.share() else { return }

        let host = try HostInspector.files()
        let isSetUp = host.state.isSetUp && host.state.progress.isSettled
        let k3sUsesStore = host.files[.k3sTLS] != nil && host.k3s.endpoints == [HostRecord().endpoint]
        guard isSetUp, k3sUsesStore, host.k3s.token != nil, try UnitState(.k3s).isRunning else { return }

        _ = try KineBlock.place(at: host.layout.sqlite)
        if host.k3s.bootstrapsEtcd { try EtcdBlock.place(on: host.layout) }

        // The doctor reports a member that does not respond.
        guard (try? await StoreConnector.withClient(seconds: 3, { try await $0.count(prefix: HostKey.servers) })) != nil
        else { return }
        try await record(host)
    }

    static func record(_ host: HostFacts) async throws {
        // Once k3s has the token, this file would undo a rotation. The removal fails in the doctor's timer, which may
        // not change /etc, and succeeds in k3s' unit.
        if host.k3s.token != nil { try? HostFiles.remove(HostFile.k3sToken.rawValue) }
        try await ServerRecords.renew(on: host)
    }
}
