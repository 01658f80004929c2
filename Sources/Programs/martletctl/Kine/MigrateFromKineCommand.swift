import ArgumentParser
import Glibc
import MartletClient
import MartletDataTransfer
import MartletKine
import MartletPrimitives
import MartletToolSupport
import MartletTransport

struct MigrateFromKineCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "from-kine", abstract: "Create a data directory from the data of kine, the default store of k3s",
        usage: "martletctl migrate from-kine SOURCE --data-dir DIRECTORY [<options>]",
        discussion: """
            Stop k3s first. Keys keep their values, revisions and times to live. Their history is not copied, and the \
            source is not changed. An endpoint is reached with --cacert, --cert and --key, and must see no write for \
            12 seconds.

            For a cluster, run the command for every member with the same source, each with its own --name, \
            --data-dir and --initial-advertise-peer-urls.
            """)

    @Argument(
        help: ArgumentHelp(
            "kine's SQLite file, state.db, or the endpoint of a running kine, such as unix://kine.sock.",
            valueName: "source"))
    var source: String

    @Option(help: "Path to the new data directory.")
    var dataDir: String

    @Option(help: "Path to the new WAL directory, if the member has a separate one.")
    var walDir = ""

    @Option(help: "The name of the member.")
    var name = "default"

    @Option(help: "The names and peer URLs of all members; by default, only this member.")
    var initialCluster = ""

    @Option(help: "The token of the new cluster.")
    var initialClusterToken = "etcd-cluster"

    @Option(name: .customLong("initial-advertise-peer-urls"), help: "The member's peer URLs.")
    var initialAdvertisePeerURLs = "http://localhost:2380"

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let plan = try plan()
        let progress = ProgressDisplay(global)
        defer { progress.end() }

        do {
            let copy = KineImport(try await openSource(progress.kine))
            let result = try copy.run(plan, progress: progress.kine)
            progress.print(copy.account(of: plan, result) + "\nStart martlet with --data-dir \(plan.dataDirectory)\n")
            if let warning = copy.warningOfLargeObjects { Output.error(warning) }
        } catch {
            throw error as? CommandError ?? CommandError.failure("\(error)")
        }
    }

    private func plan() throws -> DataDirectoryRestore.Plan {
        guard !dataDir.isEmpty else { throw CommandError.badArguments("--data-dir is empty") }
        var plan = try KineImport.plan(
            dataDirectory: Self.withoutSlashes(dataDir), name: name, peerURLs: initialAdvertisePeerURLs,
            initialCluster: initialCluster, token: initialClusterToken)
        plan.walDirectory = Self.withoutSlashes(walDir)
        return plan
    }

    private static func withoutSlashes(_ path: String) -> String {
        var path = path
        while path.count > 1, path.hasSuffix("/") { path.removeLast() }
        return path
    }

    private func openSource(_ progress: KineProgress) async throws -> any KineSource {
        guard let address = try endpoint() else {
            let file = try KineFile(path: source, progress: progress)
            for warning in file.warnings { Output.error(warning) }
            return file
        }

        let endpoint = try KineEndpoint(address, beside: dataDir, progress: progress)
        try await global.session(endpoints: [address]) { try await endpoint.begin($0) }

        var options = global
        options.maxRecvBytes = KineEndpoint.pageBytesMax
        let pageTimeout = GoDuration.seconds(KineEndpoint.pageTimeoutSeconds)
        if options.commandTimeout.nanoseconds < pageTimeout.nanoseconds { options.commandTimeout = pageTimeout }
        try await options.session(endpoints: [address]) { try await endpoint.download($0) }
        return endpoint
    }

    /// The endpoint that the source names; nil for a file.
    private func endpoint() throws -> String? {
        var status = stat()
        if stat(source, &status) == 0 {
            switch status.st_mode & S_IFMT {
            case S_IFREG: return nil
            case S_IFSOCK: return "unix://" + source
            default: throw TransferError("\(source) is not a file: name kine's state.db")
            }
        }

        guard let colon = source.firstIndex(of: ":") else { return nil }
        if ServerURL.scheme(of: source) == nil, source[colon...].hasPrefix("://") {
            // The error shows only the scheme, because the rest of a database's URL may contain a password.
            throw TransferError(
                "\(source[..<colon]):// is neither a file nor an endpoint: name state.db, or start kine on the "
                    + "database and name kine's endpoint")
        }
        return source.hasPrefix("/") || Endpoint(source) == nil ? nil : source
    }
}
