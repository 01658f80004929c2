import Backups
import DataTransfer
import Doctor
import Glibc
import Host
import HostPlans
import IOInterfaces
import Kine
import MemberCore
import Restore
import SystemIO
import ToolSupport

/// Carries out the steps of a plan. It decides nothing.
struct StepRunner {
    /// The limit for a start. A member that joins has no limit, because it must receive all data.
    private static let startSeconds = 180
    private static let wayBack = "The store's data are as they were. `martletctl setup` starts the host on them again."

    /// The journal's lines of earlier times are not of this run.
    let beginning = UTCTime.now

    func run(_ steps: [Step]) async throws {
        for step in steps {
            do { try await run(step) } catch {
                if case .setUp = step { throw error }
                if case .tryJoin = step { throw CommandError.failure("nothing was changed, because \(error)") }
                throw CommandError.failure("cannot \(step.text ?? "write \(HostFile.unfinished.rawValue)"): \(error)")
            }
        }
    }

    private func run(_ step: Step) async throws {
        switch step {
        case .mark(nil): try HostFiles.remove(HostFile.unfinished.rawValue)
        case .mark(let mark?): try HostFiles.write(mark.text, to: HostFile.unfinished.rawValue, isSecret: false)
        case .write(let file, let text): try HostFiles.write(text, to: file.rawValue, isSecret: file.isSecret)
        case .remove(let file):
            try HostFiles.remove(file.rawValue)
            if file == .dropIn { try Program.run(["systemctl", "daemon-reload"]) }
        case .takeOver(let names, let file): try HostFiles.takeOver(names, in: file)
        case .enable(let unit): try changeStartAtBoot(["enable", unit.rawValue])
        case .disable(let unit): try changeStartAtBoot(["disable", "--now", unit.rawValue])
        case .stop(let unit): try Program.run(["systemctl", "stop", unit.rawValue])
        case .start(let unit): try start(unit)
        case .startMember(let flag): try await startMember(flag)
        case .startVolatileStore:
            try Program.run(["systemctl", "stop", Unit.volatileStore.rawValue])
            try await startAndWait(.volatileStore, seconds: Self.startSeconds)
        case .setAsideStore:
            try setAside(HostPath.data, topic: "store")
            // Its Leases are those of the old data.
            SystemFileSystem().removeTree("/run/martlet-volatile")
        case .setAsideK3s: try setAside(HostPath.k3sServer, topic: "k3s")
        case .setAsideK3sKeys:
            // `db` goes first: with its stamp there, an old k3s would make new keys and not fetch the store's.
            for name in ["db", "cred", "tls"] { _ = try HostFiles.setAside("\(HostPath.k3sServer)/\(name)") }
        case .importSQLite: try importSQLite()
        case .exportSQLite: try exportSQLite()
        case .restore(let order): try restore(order)
        case .prepareFolder(let path, let mayFail):
            do { try BackupFolders.prepare(path) } catch  where mayFail { Line("warning", "\(error)").print() }
        case .checkBucket(let settings, let mayFail):
            do { try BackupLook(settings, keys: []).checkWriting() } catch  where mayFail {
                Line("warning", "this host cannot write the backups when it leads: \(error)").print()
            }
        case .writeAttachment(let path, let text):
            try HostFiles.write(text, to: path, isSecret: true)
            try Program.run(["chown", HostFiles.serviceUser + ":", path])
        case .put(let key, let value):
            try await StoreAccess.withClient { _ = try await $0.set(key, to: Array(value.utf8)) }
        case .delete(let key): try await StoreAccess.withClient { try await $0.remove(key) }
        case .sendTestMessage(let notifyURL, let heartbeatURL):
            if !notifyURL.isEmpty { try await Receiver(notifyURL, flag: "--notify").postTest() }
            if !heartbeatURL.isEmpty { try await Receiver(heartbeatURL, flag: "--heartbeat").fetch() }
            Line("notify", notifyURL.isEmpty ? "test heartbeat sent" : "test message sent").print()
        case .checkClosed: try await checkClosed()
        case .checkK3s: try await checkK3s()
        case .trialRestore(let settings): try await trialRestore(settings)
        case .invite(let replaced, let seconds): try await invite(replacing: replaced, seconds: seconds)
        case .tryJoin(let token, let name, let peerURL): try await tryJoin(token, name: name, peerURL: peerURL)
        case .awaitVote: try await awaitVote()
        case .fetchSecrets(let invitation): try await fetchSecrets(invitation)
        case .removeMember(let id, let endpoints): try await removeMember(id, through: endpoints)
        case .setUp(let request): try await run(try HostPlan.setup(request, on: try await HostLook.findings()).steps)
        case .report(let line): line.print()
        }
    }

    /// systemd does not sync the link that it makes or removes.
    private func changeStartAtBoot(_ arguments: [String]) throws {
        try Program.run(["systemctl", "--quiet"] + arguments)
        try Program.run(["sync", "--file-system", "/etc/systemd/system"])
    }

    private func start(_ unit: Unit) throws {
        _ = try Program.attempt(["systemctl", "reset-failed", unit.rawValue])
        try Program.run(["systemctl", "start", "--no-block", unit.rawValue])
    }

    private func startMember(_ flag: Step.OneTimeFlag?) async throws {
        try Program.run(["systemctl", "stop", Unit.martlet.rawValue])
        try Program.run(["systemctl", "daemon-reload"])
        var settings = Settings()
        var seconds = Self.startSeconds
        switch flag {
        case nil: break
        case .clusterInit: settings["ETCD_CLUSTER_INIT"] = "true"
        case .join(let token):
            settings["ETCD_JOIN"] = token
            seconds = Int(Int32.max)
        case .forceNewCluster:
            settings["ETCD_FORCE_NEW_CLUSTER"] = "true"
            // With the marker of an earlier force, the member would take the flag for one that was left on.
            try StartMarkers(in: DataLayout(HostPath.data).defaultLog, SystemFileSystem()).clear(.forced)
        }
        if flag != nil { try HostFiles.write(settings.text, to: HostPath.oneTimeSettings, isSecret: true) }
        defer { unlink(HostPath.oneTimeSettings) }
        do { try await startAndWait(.martlet, seconds: seconds) } catch {
            // Its next attempts would lack the flag.
            if flag != nil, try UnitState(.martlet).hasEnded {
                try Program.run(["systemctl", "stop", Unit.martlet.rawValue])
            }
            guard case .join = flag else { throw error }
            throw CommandError.failure("\(error)\nFor a new code, run `martletctl invite` on a member.")
        }
    }

    private func startAndWait(_ unit: Unit, seconds: Int) async throws {
        try start(unit)
        var watch = LearnerWatch(since: beginning)
        let serves: Bool? = try await poll(forSeconds: seconds) {
            let state = try UnitState(unit)
            if state.isActive || state.hasEnded { return state.isActive }
            if unit == .martlet { try watch.look() }
            return nil
        }
        guard serves != true else { return }
        let problem = serves == nil ? "it does not serve after \(seconds) s" : "it has stopped"
        let log = try UnitState.log(of: unit, since: beginning, count: serves == nil ? 3 : 1)
        throw CommandError.failure("\(problem). `journalctl -u \(unit.rawValue)` ends with:\n\(log)")
    }

    private func setAside(_ folder: String, topic: String) throws {
        if let target = try HostFiles.setAside(folder) { Line(topic, "the old data are in \(target)").print() }
    }

    private func importSQLite() throws {
        do {
            let file = try KineFile(path: HostPath.sqlite, progress: .silent)
            let copy = KineImport(file)
            let plan = try KineImport.plan(
                dataDirectory: HostPath.data, name: SnapshotRestore.defaultName,
                peerURLs: SnapshotRestore.defaultPeerURL)
            let result = try copy.run(plan, progress: .silent)
            for warning in file.warnings + [copy.warningOfLargeObjects].compactMap({ $0 }) { Output.error(warning) }
            Line("store", copy.account(of: plan, result)).print()
        } catch {
            guard !HostFiles.exists(HostFile.k3sTLS.rawValue), (try? start(.k3s)) != nil else { throw error }
            throw CommandError.failure("\(error)\nk3s was started again, on SQLite.")
        }
    }

    private func exportSQLite() throws {
        do {
            let export = KineExport(path: HostPath.sqlite, replacesNewer: true)
            let result = try export.run(dataDirectory: HostPath.data, progress: .silent)
            for warning in result.warnings { Output.error(warning) }
            for line in result.account(of: HostPath.sqlite) { Line("k3s", line).print() }
        } catch {
            throw CommandError.failure("\(error)\n\(Self.wayBack)")
        }
    }

    private func restore(_ order: RestoreOrder) throws {
        var settings = order.settings
        settings[Settings.location] = order.choice.location
        let keys = try [HostFile.inheritance, .identity, .recovery].flatMap {
            try HostLook.keys(in: try HostFiles.read($0.rawValue) ?? "", of: $0.rawValue)
        }
        var restore = try BackupLook(settings, keys: keys).restore(
            order.choice, into: HostPath.data, name: order.name, peerURL: order.peerURL)
        restore.ignoresRunningMembers = order.ignoresMembers
        restore.endsHistory = order.endsHistory
        do {
            let outcome = try keepingSignalHandlers {
                try restore.run(progress: { _, _, _ in }, warn: { Output.error("Warning: \($0)") })
            }
            for warning in outcome.warnings { Output.error("Warning: \(warning)") }
            Line("store", outcome.report).print()
            if !outcome.keptFolders.isEmpty {
                Line("store", "The old data are in \(outcome.keptFolders.joined(separator: " and "))").print()
            }
        } catch {
            throw CommandError.failure("\(error)\n\(Self.wayBack)")
        }
    }

    /// A restore sets handlers of its own, and ends with these signals ignored.
    private func keepingSignalHandlers<Value>(_ body: () throws -> Value) rethrows -> Value {
        let saved = [SIGINT, SIGTERM, SIGHUP, SIGQUIT].map { number in
            var action = sigaction()
            sigaction(number, nil, &action)
            return (number, action)
        }
        defer { for (number, action) in saved { _ = withUnsafePointer(to: action) { sigaction(number, $0, nil) } } }
        return try body()
    }
}
