import Glibc
import MartletBackups
import MartletDataTransfer
import MartletDoctor
import MartletHost
import MartletHostPlans
import MartletIOInterfaces
import MartletKine
import MartletMemberCore
import MartletPrimitives
import MartletRestore
import MartletSystemIO
import MartletToolSupport

/// The error of an irreversible step that is known to have had no effect.
struct WithoutEffect: Error, CustomStringConvertible {
    let description: String

    init(_ cause: any Error) { description = "\(cause)" }
}

/// Runs the steps of a plan. All decisions are made by the plan.
final class StepRunner {
    /// The limit for a start. A member that joins has no limit, because it must receive all data.
    private static let startSeconds = 180

    /// The time at which the command began. Earlier lines in the journal do not belong to it.
    let beginning = UTCTime.now
    let layout: HostLayout
    /// The backup directories that the command knows. They are not resolved, because a share may hang.
    let backupDirectories: [String]
    /// Nil once the command can only go forward.
    private(set) var rollback: Rollback?
    /// The sockets of `Step.claimRestore`.
    var heldPorts: [Int32] = []

    init(on host: HostFacts) {
        layout = host.layout
        backupDirectories = host.directories.keys.sorted() + [host.backupLocation].compactMap { $0 }
        rollback = Rollback(host)
    }

    func run(_ plan: HostPlan) async throws {
        try await run(plan.check + plan.change)

        // The first irreversible step is the point of no return, unless it fails without any effect.
        do { try await run(plan.commit.prefix(1)) } catch {
            if !(error is WithoutEffect) { rollback = nil }
            throw error
        }
        rollback = nil

        try await run(plan.commit.dropFirst() + plan.verify)
    }

    func run(_ steps: ArraySlice<Step>) async throws {
        for step in steps {
            do {
                try remember(step)
                let undoCount = rollback?.undoCount
                try await run(step)

                if step.undo == .recordedByStep, let undoCount {
                    invariant(rollback?.undoCount != undoCount, "the step has recorded no undo")
                }
            } catch {
                if case .setUp = step { throw error }
                if case .tryJoin = step { throw CommandError.failure("nothing was changed, because \(error)") }
                let text = step.text(on: layout) ?? "write \(HostFile.unfinished.rawValue)"
                let failure = CommandError.failure("cannot \(text): \(error)")
                throw error is WithoutEffect ? WithoutEffect(failure) as any Error : failure
            }
        }
    }

    /// Notes how to undo what a step has just done.
    func onFailure(_ undo: @escaping () throws -> Void) { rollback?.add(undo) }

    /// Notes the state of what a step is about to change.
    private func remember(_ step: Step) throws {
        switch step.undo {
        case .file(let file): try rollback?.keep(file: layout.path(file))
        case .path(let path): try rollback?.keep(file: path)
        case .unit(let unit): try rollback?.keep(unit)
        case .block(.sqlite):
            guard KineBlock.isBlock(layout.sqlite) else { return }
            onFailure { [layout] in _ = try KineBlock.place(at: layout.sqlite) }
        case .block(.etcd):
            guard EtcdBlock.exists(on: layout) else { return }
            onFailure { [layout] in try EtcdBlock.place(on: layout) }
        case .recordedByStep, .withNewStore, .unneeded, .impossible: break
        }
    }

    private func run(_ step: Step) async throws {
        switch step {
        case .mark(nil): try HostFiles.remove(HostFile.unfinished.rawValue)
        case .mark(let mark?): try HostFiles.write(mark.text, to: HostFile.unfinished.rawValue, isSecret: false)
        case .write(let file, let text):
            try HostFiles.write(text, to: layout.path(file), isSecret: file.isSecret)
            if file.isOfSystemd { try Program.run(["systemctl", "daemon-reload"]) }
        case .remove(let file):
            try HostFiles.remove(layout.path(file))
            if file.isOfSystemd { try Program.run(["systemctl", "daemon-reload"]) }
        case .takeOver(let names, let file): try HostFiles.takeOver(names, in: file)
        case .enable(let unit): try Units.setStartAtBoot(unit, true)
        case .disable(let unit):
            try Units.setStartAtBoot(unit, false)
            try Program.run(["systemctl", "stop", unit.rawValue])
        case .retireK3s: try await run(.disable(.k3s))
        case .stop(let unit): try Program.run(["systemctl", "stop", unit.rawValue])
        case .start(let unit):
            // The plan has read the unit's files, which may be newer than what systemd has loaded.
            if unit == .k3s { try Program.run(["systemctl", "daemon-reload"]) }
            try Units.start(unit)
        case .startMember(.join(let token)): try await join(with: token)
        case .startMember(let flag): try await startMember(flag)
        case .startMemberAtNewAddress: try await startMember(nil)
        case .findMembers(let advice): try await findMembers(advice: advice)
        case .awaitMoved(let member): try await awaitMoved(member)
        case .startVolatileStore:
            try Program.run(["systemctl", "stop", Unit.volatileStore.rawValue])
            try await startAndWait(.volatileStore, seconds: Self.startSeconds)
        case .moveAsideStore: try moveAsideStore()
        case .placeStore(let directory): try placeStore(in: directory)
        case .moveAsideK3s(let kept):
            try moveAsideOfK3s(K3sServerFiles.ofCluster + K3sServerFiles.tokens, keeping: kept, topic: "k3s")
        case .moveAsideK3sKeys(let kept): try moveAsideOfK3s(K3sServerFiles.ofCluster, keeping: kept, topic: nil)
        case .moveAsideManifests(let names): try moveAside(layout.manifests, names: names, topic: "k3s")
        case .install(let path, let content):
            if !HostFiles.exists(path) { try HostFiles.write(content, to: path, isSecret: true) }
        case .makeDirectory(let path): try Program.run(["mkdir", "-p", "-m", "0700", path])
        case .recordServer: try await ServerUpkeep.record(try HostInspector.files())
        case .importSQLite: try importSQLite()
        case .giveUpHistories(let settings): giveUpHistories(alsoAt: settings)
        case .exportSQLite: try exportSQLite()
        case .blockSQLite: _ = try KineBlock.place(at: layout.sqlite)
        case .unblockSQLite: try KineBlock.lift(at: layout.sqlite)
        case .keepFromBoot(let unit): try Units.setStartAtBoot(unit, false)
        case .importEtcd:
            do { try importEtcd() } catch {
                throw CommandError.failure(
                    "\(error). If etcd's files are damaged, see \(InstallationInspector.manual.etcdTrouble)")
            }
        case .moveAsideEtcd: try moveAsideOfK3s(["etcd"], in: "db", topic: "etcd")
        case .blockEtcd: try EtcdBlock.place(on: layout)
        case .unblockEtcd: try EtcdBlock.lift(on: layout)
        case .exportEtcd(let name, let peerURL):
            do { try exportEtcd(name: name, peerURL: peerURL) } catch { throw WithoutEffect(error) }
        case .saveEtcd(let endpoints): try await saveEtcd(through: endpoints)
        case .removeFromEtcd(let id, let endpoints): try await removeFromEtcd(id, through: endpoints)
        case .releaseFinalizers: try await releaseFinalizers()
        case .tryDirectory(let path): try tryDirectory(path)
        case .claimRestore(let peerURLs): try claimRestore(against: peerURLs)
        case .restore(let order):
            do { try restore(order) } catch { throw WithoutEffect(error) }
        case .prepareDirectory(let path, let mayFail):
            do { try BackupDirectories.prepare(path)?.print() } catch  where mayFail {
                Line("warning", "\(error)").print()
            }
        case .checkBucket(let settings, let mayFail):
            do { try await checkBucket(settings) } catch  where mayFail {
                Line("warning", "this host cannot write the backups while it is the leader: \(error)").print()
            }
        case .writeAttachment(let path, let text):
            try HostFiles.write(text, to: path, isSecret: true)
            try Program.run(["chown", HostFiles.serviceUser + ":", path])
        case .put(let key, let value): try await put(key, value)
        case .delete(let key): try await StoreConnector.withClient { try await $0.remove(key) }
        case .sendTestMessage(let notifyURL, let heartbeatURL):
            if !notifyURL.isEmpty { try await Receiver(notifyURL, flag: "--notify", isTestOfTimer: true).postTest() }
            if !heartbeatURL.isEmpty {
                try await Receiver(heartbeatURL, flag: "--heartbeat", isTestOfTimer: true).fetch()
            }
            Line("notify", notifyURL.isEmpty ? "test heartbeat sent" : "test notification sent").print()
        case .checkClosed: try await checkClosed()
        case .checkK3s(let uid): try await checkK3s(uid: uid)
        case .trialRestore(let settings): try await ServiceEnvironment.asMember { try await trialRestore(settings) }
        case .invite(let replaced, let seconds): try await invite(replacing: replaced, seconds: seconds)
        case .inviteStoreOnly(let replaced, let seconds):
            try await inviteStoreOnly(replacing: replaced, seconds: seconds)
        case .tryJoin(let token, let name, let peerURL): try await tryJoin(token, name: name, peerURL: peerURL)
        case .awaitVote: try await awaitVote()
        case .fetchSecrets(let invitation): try await fetchSecrets(invitation)
        case .removeMember(let id, let endpoints):
            try await removeMember(id, through: endpoints)
            Line("store", "has left the cluster").print()
        case .removeStoreOnly(let id, let endpoints):
            try await removeMember(id, through: endpoints)
            Line("store", "the store-only member is removed").print()
        case .setUp(let request, _): try await run(try HostPlan.setup(request, on: try await HostInspector.facts()))
        case .report(let line): line.print()
        }
    }

    private func startMember(_ flag: Step.OneTimeFlag?) async throws {
        try Program.run(["systemctl", "stop", Unit.martlet.rawValue])
        try Program.run(["systemctl", "daemon-reload"])

        // systemd makes the service the owner of its state directory, but not of a symlink's target or of a separate
        // log directory.
        let directories = [HostFiles.resolved(HostPath.data), layout.log].filter { !$0.isEmpty && $0 != HostPath.data }
        for directory in directories where flag != nil || HostFiles.exists(directory) {
            try Program.run(["mkdir", "-p", directory])
            try Program.run(["chown", "-R", HostFiles.serviceUser + ":", directory])
        }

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
            // If the marker of an earlier forced start remained, the member would assume that the flag was left on by
            // mistake.
            let directory = DataDirectory(HostPath.data, logDirectory: layout.log)
            try DirectoryOwner(of: directory).act {
                try StartMarkers(in: directory.log, SystemFileSystem()).clear(.forced)
            }
        }

        if flag != nil { try HostFiles.write(settings.text, to: HostPath.oneTimeSettings, isSecret: true) }
        defer { unlink(HostPath.oneTimeSettings) }
        do { try await startAndWait(.martlet, seconds: seconds) } catch {
            // systemd would restart the member without the one-time flag.
            if flag != nil, try UnitState(.martlet).hasEnded {
                try Program.run(["systemctl", "stop", Unit.martlet.rawValue])
            }
            throw error
        }
    }

    private func join(with token: String) async throws {
        do { try await startMember(.join(token: token)) } catch {
            let failure = CommandError.failure("\(error)\nFor a new join code, run `martletctl invite` on a member.")
            // Once the host has its peer certificate, it is a member, and the join cannot be rolled back.
            if HostFiles.exists(StoreConnector.keyDirectory + "peer.crt") { throw failure }
            throw WithoutEffect(failure)
        }
    }

    private func startAndWait(_ unit: Unit, seconds: Int) async throws {
        releasePorts()
        try Units.start(unit)

        var monitor = LearnerMonitor(since: beginning)
        let serves: Bool? = try await poll(forSeconds: seconds) {
            let state = try UnitState(unit)
            if state.isActive || state.hasEnded { return state.isActive }
            if unit == .martlet { try monitor.inspect() }
            return nil
        }

        guard serves != true else { return }
        let problem = serves == nil ? "it does not serve after \(seconds) s" : "it has stopped"
        let log = try UnitState.reason(of: unit, since: beginning)
        throw CommandError.failure("\(problem). `journalctl -u \(unit.rawValue)` ends with:\n\(log)")
    }
}
