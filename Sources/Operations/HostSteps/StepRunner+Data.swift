import Glibc
import MartletDataTransfer
import MartletHost
import MartletHostPlans
import MartletIOInterfaces
import MartletKine
import MartletRestore
import MartletSystemIO
import MartletToolSupport

/// The steps that move data.
extension StepRunner {
    func moveAsideStore() throws {
        for directory in [HostPath.data, layout.log] where !directory.isEmpty {
            try moveAside(directory, topic: "store")
        }
        emptyVolatileStore()
    }

    /// The Leases in the volatile store belong to the old data. Their directory is usually a mount point.
    private func emptyVolatileStore() {
        let volatile = "/run/martlet-volatile"
        for name in HostFiles.names(in: volatile) { SystemFileSystem().removeTree("\(volatile)/\(name)") }
    }

    func moveAside(_ directory: String, names: [String]? = nil, topic: String) throws {
        note(try MovedFiles(directory, names: names), topic: topic)
    }

    /// - Parameters:
    ///   - directory: Relative to k3s' directory `server`.
    ///   - topic: The topic of the line that says where the files went; nil to print no line.
    func moveAsideOfK3s(_ names: [String], in directory: String = "", keeping kept: [String] = [], topic: String?)
        throws
    {
        // The store and its backups may be on a disk that one of k3s' directories leads to.
        let mounts = MountTable().points + [HostPath.data, layout.log].map(HostFiles.resolved) + backupDirectories
        note(
            try MovedFiles(server: layout.k3sServer, directory: directory, names: names, kept: kept, mounts: mounts),
            topic: topic)
    }

    private func note(_ aside: MovedFiles, topic: String?) {
        onFailure(aside.undo)
        guard let topic, !aside.targets.isEmpty else { return }
        Line(topic, "the old data is in \(aside.targets.joined(separator: " and "))").print()
    }

    func placeStore(in directory: String) throws {
        let user = HostFiles.serviceUser
        try Program.run(["install", "-d", "-m", "0700", "-o", user, "-g", user, directory])
        rmdir(HostPath.data)
        try Program.run(["ln", "--symbolic", "--no-target-directory", directory, HostPath.data])
        onFailure { try Program.run(["rm", "-rf", "--one-file-system", HostPath.data, directory]) }
        try Program.run(["sync", "--file-system", directory, parentDirectory(of: HostPath.data)])
    }

    func importSQLite() throws {
        let file = try KineFile(path: layout.sqlite, progress: .silent)
        let copy = KineImport(file)
        var plan = try KineImport.plan(
            dataDirectory: HostPath.data, name: SnapshotRestore.defaultName, peerURLs: SnapshotRestore.defaultPeerURL)
        plan.walDirectory = layout.log

        let result = try copy.run(plan, progress: .silent)
        for warning in file.warnings + [copy.warningOfLargeObjects].compactMap({ $0 }) { Output.error(warning) }
        Line("store", copy.account(of: plan, result)).print()
    }

    func exportSQLite() throws {
        let path = layout.sqlite
        let export = KineExport(path: path, replacesNewer: true)
        let result = try export.run(dataDirectory: HostPath.data, logDirectory: layout.log, progress: .silent)
        onFailure { _ = try KineBlock.place(at: path) }
        for warning in result.warnings { Output.error(warning) }
        for line in result.account(of: path) { Line("k3s", line).print() }
    }

    func restore(_ order: RestoreOrder) throws {
        var settings = order.settings
        settings[Settings.location] = order.choice.location
        let keys = try [HostFile.inheritance, .identity, .recovery].flatMap {
            try HostInspector.keys(in: try HostFiles.read($0.rawValue) ?? "", of: $0.rawValue)
        }

        var restore = try BackupInspector(settings, keys: keys).restore(
            order.choice, into: HostPath.data, name: order.name, peerURL: order.peerURL)
        restore.logDirectory = layout.log
        restore.ignoresRunningMembers = order.ignoresMembers
        restore.heldPort = heldPorts.isEmpty ? nil : Self.peerPort
        restore.endsHistory = order.endsHistory

        let outcome = try keepingSignalHandlers {
            try restore.run(progress: { _, _, _ in }, warn: { Output.error("Warning: \($0)") })
        }

        emptyVolatileStore()
        if let file = order.keyFile { try replaceKeyFile(by: file) }

        for warning in outcome.warnings { Output.error("Warning: \(warning)") }
        if !outcome.report.isEmpty { Line("store", outcome.report).print() }
        if !outcome.keptDirectories.isEmpty {
            Line("store", "The old data is in \(outcome.keptDirectories.joined(separator: " and "))").print()
        }
    }

    /// Writes the keys of the restored Secrets. The current file is kept, because the replaced data needs it.
    private func replaceKeyFile(by file: ServerRecord.File) throws {
        guard let content = file.content else { return }

        if let current = try HostFiles.bytes(file.path), current != content {
            let copy = file.path + ".before-restore-" + ServerRecord.File(.policy, file.path, current).checksum
            try HostFiles.write(current, to: copy, isSecret: true)
            Line("Secrets", "the replaced keys are in \(copy)").print()
        }
        try HostFiles.write(content, to: HostFiles.resolved(file.path), isSecret: true)
    }

    /// Runs `body`, and then reinstalls the signal handlers. A restore sets its own, and leaves these signals ignored.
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
