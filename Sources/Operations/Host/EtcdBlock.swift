package import MartletHostPlans

/// A directory in the place of the file to which k3s writes its etcd's settings before each start of it.
///
/// A k3s with `cluster-init` that has neither data nor a datastore endpoint would create an empty cluster, and stop
/// every pod. With this directory, it exits instead. A k3s with an endpoint ignores the directory.
package enum EtcdBlock {
    private static let note = """
        This folder keeps k3s from founding an empty etcd. `martletctl doctor` says what this host needs.
        To let k3s found or join an etcd all the same, remove the folder.

        """

    private static func directory(_ layout: HostLayout) -> String { layout.etcd + "/config" }

    package static func exists(on layout: HostLayout) -> Bool { HostFiles.exists(directory(layout) + "/README") }

    /// Creates the block, unless k3s' etcd has data.
    package static func place(on layout: HostLayout) throws {
        guard !exists(on: layout), !HostFiles.exists(layout.etcd + "/member/wal") else { return }

        if !HostFiles.exists(directory(layout) + "/.") { try HostFiles.remove(directory(layout)) }
        try Program.run(["mkdir", "-p", "-m", "0700", layout.etcd, directory(layout)])
        try HostFiles.write(note, to: directory(layout) + "/README", isSecret: false)
        try Program.run(["sync", "--file-system", layout.etcd])
    }

    package static func lift(on layout: HostLayout) throws {
        guard HostFiles.exists(directory(layout) + "/.") else { return }
        try Program.run(["rm", "-r", "--one-file-system", directory(layout)])
    }
}
