import Glibc
import MartletClient
import MartletHost
import MartletHostPlans
import MartletKine
import MartletToolSupport

/// The work that is possible only once k3s is installed. k3s' unit runs it around each start, and the doctor's
/// timer before each check. It writes nothing unless something has changed.
package enum ServerUpkeep {
    /// - Parameter isBeforeStart: True if k3s is about to start. Only a change of its binary is saved then.
    package static func run(isBeforeStart: Bool) async throws {
        // A running host command does this work itself.
        try await HostLock.sharing { try await runWithLock(isBeforeStart: isBeforeStart) }
    }

    private static func runWithLock(isBeforeStart: Bool) async throws {
        let host = try HostInspector.files()
        let isSetUp = host.state.isSetUp && host.state.progress.isSettled
        let k3sUsesStore = host.files[.k3sTLS] != nil && host.k3s.endpoints == [HostRecord().endpoint]
        guard isSetUp, k3sUsesStore else { return }

        if isBeforeStart { try await StepRunner(on: host).run(host.droppingRepeatedSettings[...]) }
        guard host.k3s.token != nil, try UnitState(.k3s).isRunning else { return }

        if !isBeforeStart {
            _ = try KineBlock.place(at: host.layout.sqlite)
            if host.k3s.bootstrapsEtcd { try EtcdBlock.place(on: host.layout) }
        }

        // The doctor reports a member that does not respond.
        guard (try? await StoreConnector.withClient(seconds: 3, { try await $0.count(prefix: HostKey.servers) })) != nil
        else { return }

        if isBeforeStart {
            try await ServerRecords.renew(on: host, occasion: .beforeStart)
        } else {
            try await record(host)
        }
    }

    /// Declares the current values of the settings that the data depends on to be the right ones.
    package static func acceptSettings() async throws {
        guard geteuid() == 0 else { throw CommandError.failure("run this command as root") }
        try HostLock.take { Output.error("Waiting for another command that changes this host.") }

        let host = try HostInspector.files()
        guard host.state.isSetUp, host.isK3sAttached, host.k3s.program != nil, host.k3s.token != nil else {
            throw CommandError.failure("this host has no k3s server that uses Martlet")
        }

        guard let record = try await ServerRecords.renew(on: host), !record.oldValues.isEmpty else {
            return Line("", "No setting that the data depends on has changed.").print()
        }
        try await ServerRecords.renew(on: host, occasion: .acceptance)
        for change in record.shared.describeChanges(from: record.oldValues) { Line("accepted", change).print() }
    }

    static func record(_ host: HostFacts) async throws {
        // Once k3s has the token, this file would undo a rotation. The removal fails in the doctor's timer, which may
        // not change /etc, and succeeds in k3s' unit.
        if host.k3s.token != nil { try? HostFiles.remove(HostFile.k3sToken.rawValue) }
        try await ServerRecords.renew(on: host)
    }
}
