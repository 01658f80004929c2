/// The servers of a run. Chooses a store for each case, and starts servers when they are needed.
///
/// Owner: the runner's task.
final class Servers {
    /// A server or a cluster.
    struct Store: Sendable {
        let target: Target
        let access: StoreAccess
        /// The processes, if the suite has started them.
        var members: [PrivateServer] = []

        var hasCrashed: Bool { members.contains(where: \.hasCrashed) }
    }

    private let options: RunOptions
    /// The store for the cases that need no private server. The suite starts it only if no endpoints were given.
    private var common: Store?
    /// The store for the cases that need a private server.
    private var separate: Store?
    /// The reason why the endpoints do not count as private, although the user says that they are exclusive.
    private var foreignKeys: String?

    init(_ options: RunOptions) { self.options = options }

    /// True while the endpoints are exclusive, and no foreign key has been found there.
    var areEndpointsPrivate: Bool { options.isExclusive && foreignKeys == nil }

    /// Updates `areEndpointsPrivate`.
    func checkForForeignKeys() async {
        guard areEndpointsPrivate, let target = options.target else { return }
        foreignKeys = await StoreChecks.foreignKeys(in: target)
    }

    /// The store under test: the endpoints, or else a server that the suite starts.
    func main() async throws -> Store {
        if let target = options.target { return Store(target: target, access: .shared) }
        if let common { return common }

        let store = try await start(flags: [])
        common = store
        return store
    }

    /// The store for a case. Throws `CaseSkip` if there is no suitable one.
    ///
    /// - Parameter memberCount: the size of the store under test.
    func store(for item: Case, memberCount: Int) async throws -> Store {
        if !item.needsNewServer {
            let store = try await exclusiveEndpoints()
            let fitsMain = store != nil || !item.needsOwnServer || options.memberCount > 1
            if fitsMain {
                try checkSize(item, memberCount)
                if let store { return store }
                return try await main()
            }
        }

        guard options.launcher != nil else {
            if item.needsNewServer { throw CaseSkip("starts a server of its own: needs --server-command") }
            if let foreignKeys { throw CaseSkip("needs --server-command or an empty store: \(foreignKeys)") }
            throw CaseSkip("disturbs other users of the server: needs --server-command or --exclusive")
        }
        try checkSize(item, options.memberCount)

        if let separate {
            guard item.needsNewServer else { return separate }
            await discard(separate)
        }

        let store = try await start(flags: item.serverFlags)
        separate = store
        return store
    }

    /// Kills the processes of a store. The next case that needs such a store gets a new one.
    func discard(_ store: Store) async {
        if common?.target === store.target { common = nil }
        if separate?.target === store.target { separate = nil }

        for member in store.members { await member.discard() }
        await store.target.close()
    }

    func discardAll() async {
        for case let store? in [common, separate] { await discard(store) }
        await options.target?.close()
    }

    /// The endpoints, if they count as private. This is checked for each case, because a client may start meanwhile.
    private func exclusiveEndpoints() async throws -> Store? {
        guard areEndpointsPrivate, let target = options.target else { return nil }

        await checkForForeignKeys()
        try Task.checkCancellation()
        return foreignKeys == nil ? Store(target: target, access: .exclusive) : nil
    }

    private func checkSize(_ item: Case, _ memberCount: Int) throws {
        if item.needs.contains(.cluster), memberCount < 3 { throw CaseSkip("needs a cluster of three members") }
        if item.needs.contains(.single), memberCount != 1 { throw CaseSkip("needs a cluster of one member") }
    }

    private func start(flags: [String]) async throws -> Store {
        guard let launcher = options.launcher else {
            throw SuiteError("name the server: --endpoints URL, or --server-command COMMAND to start one")
        }

        let members = try await launcher.startCluster(of: options.memberCount, flags: flags)
        let target = members.count == 1 ? members[0].target : Target(endpoints: members.flatMap(\.target.endpoints))
        return Store(target: target, access: .owned, members: members)
    }
}
