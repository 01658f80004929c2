import MartletClient
import MartletHost
import MartletHostPlans
import MartletKine

/// What can be done only once k3s has run on the store. k3s' unit calls it after each start, and the timer before each
/// examination. It writes nothing unless something has changed.
package enum ServerUpkeep {
    package static func run() async throws {
        // A command does all this itself.
        guard HostLock.share() else { return }
        let host = try HostInspector.files()
        guard host.state.isSetUp, host.state.progress.isSettled, host.files[.k3sTLS] != nil,
            host.k3s.token != nil, host.k3s.endpoints == [HostRecord().endpoint], try UnitState(.k3s).isRunning
        else { return }
        _ = try KineBlock.place(at: host.layout.sqlite)
        if host.k3s.bootstrapsEtcd { try EtcdBlock.place(on: host.layout) }
        // The doctor reports a member that does not respond.
        guard (try? await StoreConnector.withClient(seconds: 3, { try await $0.count(prefix: HostKey.servers) })) != nil
        else { return }
        try await record(host)
    }

    static func record(_ host: HostFacts) async throws {
        // Once k3s has the token, this file would undo a rotation. The timer may not change /etc, but k3s' unit may.
        if host.k3s.token != nil { try? HostFiles.remove(HostFile.k3sToken.rawValue) }
        try await ServerRecords.renew(on: host)
    }
}
