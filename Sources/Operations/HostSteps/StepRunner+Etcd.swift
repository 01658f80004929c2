import FoundationEssentials
import MartletClient
import MartletDataTransfer
import MartletEtcdAPI
import MartletHost
import MartletHostPlans
import MartletIOInterfaces
import MartletKine
import MartletPrimitives
import MartletRestore
import MartletSystemIO
import MartletToolSupport

/// The steps that concern k3s' embedded etcd.
extension StepRunner {
    /// k3s may have to start first, and its etcd needs several seconds for an election.
    private static let removalSeconds = 120
    private static let alarmSeconds = 120
    private static let patchSeconds = 30
    private static let finalizerPrefix = "wrangler.cattle.io/managed-etcd"
    private static let snapshotRecords = "/registry/k3s.cattle.io/etcdsnapshotfiles/"

    func importEtcd() throws {
        guard let etcd = try StoppedEtcd(layout.etcd) else { throw CommandError.failure("an etcd still runs on it") }

        try Program.run(["mkdir", "-p", "-m", "0700", HostPath.data])
        let copy = try etcd.copy(in: HostFiles.resolved(HostPath.data))
        guard copy.members.count == 1, copy.undecidedCount == 0 else {
            throw CommandError.failure("it has \(copy.members.count) members: run `martletctl leave` on the others")
        }

        var plan = try KineImport.plan(
            dataDirectory: HostPath.data, name: SnapshotRestore.defaultName, peerURLs: SnapshotRestore.defaultPeerURL)
        plan.walDirectory = layout.log
        plan.marksCompacted = false
        let result = try copy.snapshot.restore(plan)

        Line("store", "\(HostPath.data) contains etcd's store and log, at revision \(result.currentRevision).").print()
    }

    /// Writes a key as soon as the store accepts writes. A store imported from a full etcd keeps that alarm until the
    /// member sees that the data fits into its own quota.
    func put(_ key: String, _ value: String) async throws {
        try await StoreConnector.withClient { client in
            guard try await poll(forSeconds: Self.alarmSeconds, { try await client.isFull() ? nil : true }) == true
            else {
                throw CommandError.failure(
                    "the data does not fit into the store's quota. Raise ETCD_QUOTA_BACKEND_BYTES in "
                        + "/etc/default/martlet"
                )
            }
            try await client.set(key, to: Array(value.utf8))
        }
    }

    func exportEtcd(name: String, peerURL: String) throws {
        let files = SystemFileSystem()
        let store = HostPath.data + "/member/snap/db"
        let saved = try SavedSnapshot(path: store, checksHash: false, logDirectory: layout.log)
        if let reason = saved.reasonForGap {
            throw CommandError.failure("\(store) may lack the last writes: \(reason)")
        }

        try Program.run(["mkdir", "-p", "-m", "0700", layout.k3sServer, layout.k3sServer + "/db", layout.etcd])
        // k3s runs its etcd as soon as that has a log. So the directory `member` is built elsewhere, and renamed last.
        let directory = layout.etcd
        let staging = layout.etcd + "/martlet.part"
        try Program.run(["rm", "-rf", "--one-file-system", staging])
        defer { _ = try? Program.run(["rm", "-rf", "--one-file-system", staging]) }

        var plan = try KineImport.plan(dataDirectory: staging, name: name, peerURLs: peerURL)
        // Clients have seen the higher revisions of the volatile store, and revisions must not decrease.
        let volatile = try saved.withStore(in: directory, KineExport.volatileRevision)
        plan.revisionBump = max(0, volatile - saved.image.currentRevision)
        plan.marksCompacted = plan.revisionBump > 0
        let result = try saved.restore(plan)
        _ = try EtcdExport.run(directory: staging, logDirectory: "")

        try HostFiles.write(name, to: directory + "/name", isSecret: true)
        try HostFiles.remove(directory + "/tombstone")
        try EtcdBlock.lift(on: layout)
        onFailure { [layout] in try EtcdBlock.place(on: layout) }
        try moveAsideOfK3s(["member"], in: "db/etcd", topic: "k3s")

        try Program.run(["sync", "--file-system", staging])
        try files.rename(staging + "/member", to: directory + "/member")
        try files.syncDirectory(directory)
        Line("k3s", "\(directory) contains the store's data, at revision \(result.currentRevision).").print()
    }

    func saveEtcd(through endpoints: [String]) async throws {
        let path = layout.etcdSnapshot
        try await EtcdInspector.withClient(endpoints, of: layout, seconds: 600) { client in
            let file = try SnapshotFile(partOf: path)
            for try await part in try await client.snapshot() { try part.blob.withUnsafeBytes { try file.append($0) } }
            try file.finish()
        }
        Line("etcd", "its snapshot is \(path)").print()
    }

    func removeFromEtcd(_ id: UInt64, through endpoints: [String]) async throws {
        var reason = ""
        var wasRequested = false
        // The leader refuses while a member's connection is only a few seconds old.
        let isRemoved: Bool? = try await poll(forSeconds: Self.removalSeconds) {
            do {
                try await EtcdInspector.withClient(endpoints, of: layout, seconds: 10) { client in
                    guard try await client.memberList().members.contains(where: { $0.id == id }) else { return }

                    // A full etcd refuses this write. Without the key, `invite` restarts the last server's k3s once
                    // more.
                    if try await !client.isFull() {
                        try await client.set(HostKey.etcdOrigin, to: Array(EtcdOrigin.shrunk.rawValue.utf8))
                    }

                    let status = try await client.status()
                    if status.leader == id {
                        // A leadership transfer spares the others an election. The removal also works without it.
                        _ = try? await EtcdInspector.withClient([EtcdInspector.ownEndpoint], of: layout, seconds: 10) {
                            try await $0.moveLeader(to: status.header.memberID)
                        }
                    }

                    // A removal may take effect even if its response is lost.
                    wasRequested = true
                    _ = try await client.memberRemove(id: id)
                }
                return true
            } catch { reason = "\(error)" }
            return nil
        }

        guard isRemoved == true else {
            if wasRequested { throw CommandError.failure(reason) }
            throw WithoutEffect(CommandError.failure(reason))
        }
        Line("etcd", "this server has left it").print()
    }

    /// The controllers of k3s' etcd no longer run, so an object with their finalizer could never be deleted.
    func releaseFinalizers() async throws {
        let k3s = try HostInspector.files().k3s
        let hasRecords = try await StoreConnector.withClient { try await $0.count(prefix: Self.snapshotRecords) } > 0

        for kind in ["nodes"] + (hasRecords ? ["etcdsnapshotfiles.k3s.cattle.io"] : []) {
            var problem = ""
            let isDone: Bool? = try await poll(forSeconds: Self.patchSeconds) {
                do {
                    try Self.releaseFinalizers(of: kind, through: k3s)
                    return true
                } catch { problem = "\(error)" }
                return nil
            }

            // A policy or a webhook may deny the change, and the cluster serves all the same.
            guard isDone == nil else { continue }
            let text = "some \(kind) keep etcd's finalizer, and cannot be deleted. `martletctl setup` tries again: "
            Line("warning", text + problem).print()
        }
    }

    private static func releaseFinalizers(of kind: String, through k3s: K3sFacts) throws {
        @discardableResult func kubectl(_ words: [String]) throws -> String {
            let (status, output) = try K3sInspector.kubectl(words, of: k3s)
            guard status == 0 else { throw CommandError.failure(output) }
            return output
        }

        let form = #"--output=jsonpath={range .items[*]}{.metadata.name} {.metadata.finalizers[*]}{"\n"}{end}"#
        for line in try kubectl(["get", kind, form]).split(separator: "\n") {
            let words = line.split(separator: " ")
            // The operation `test` makes the patch fail if the list has changed meanwhile.
            let operations = words.dropFirst().enumerated().reversed().filter { $1.hasPrefix(finalizerPrefix) }.map {
                let path = #""path":"/metadata/finalizers/\#($0)""#
                return #"{"op":"test",\#(path),"value":"\#($1)"},{"op":"remove",\#(path)}"#
            }
            guard !operations.isEmpty else { continue }

            try kubectl([
                "patch", kind, String(words[0]), "--type=json", "--patch=[\(operations.joined(separator: ","))]",
            ])
        }
    }

    /// Checks that the service could write to a directory, and leaves no new one behind.
    func tryDirectory(_ path: String) throws {
        var missing = [path].filter { !HostFiles.exists($0) }
        while let last = missing.last, !HostFiles.exists(parentDirectory(of: last)) {
            missing.append(parentDirectory(of: last))
        }

        defer { if !missing.isEmpty { _ = try? Program.attempt(["rmdir"] + missing) } }
        _ = try BackupDirectories.prepare(path)
    }
}

extension EtcdClient {
    fileprivate func isFull() async throws -> Bool {
        try await alarm(Etcdserverpb_AlarmRequest()).alarms.contains { $0.alarm == .nospace }
    }
}
