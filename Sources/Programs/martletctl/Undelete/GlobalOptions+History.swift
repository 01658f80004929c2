import MartletToolSupport
import MartletUndelete
import RemoteStore

extension GlobalOptions {
    /// Runs `body` with the history of the store at the endpoints. Only `body` contacts the store.
    ///
    /// - Parameter prefix: The value of `--storage-prefix`, if it was given.
    func history(
        prefix: String?, from open: (ProgressDisplay) throws -> UndeleteSource,
        limits: TransactionLimits = TransactionLimits(),
        _ body: (StoreHistory, ObjectStore, ProgressDisplay) async throws -> Void
    ) async throws {
        try await withStore(prefix: prefix ?? ResourceOptions.defaultPrefix) { store, client in
            let display = ProgressDisplay(self)
            defer { display.end() }
            let progress = UndeleteProgress(
                step: { display.update($0, done: $1, total: $2, unit: $3) }, warn: { Output.error("Warning: \($0)") })

            var source = try open(display)
            source.addFlag(forRoot: store.root)
            let running = UndeleteTarget(
                client: client, registry: Registry(root: store.root), limits: limits, progress: progress)
            let history = StoreHistory(of: running, from: source, isPrefixGiven: prefix != nil)

            do { try await body(history, store, display) } catch let error as UndeleteError {
                throw CommandError.failure(error.message)
            }
        }
    }

    /// True for `-w json`. Throws for the formats that only etcdctl's commands have.
    func wantsJSON() throws(CommandError) -> Bool {
        let printer = try printer()
        guard [.simple, .json].contains(printer.format) else { throw printer.unsupported }
        return printer.format == .json
    }
}

extension OriginOptions {
    /// Opens the backups that continue the store's history, with the same keys and settings as `--from` would.
    func openBackups(_ location: String, of store: ObjectStore, _ progress: ProgressDisplay, relativeTime: String?)
        throws -> UndeleteSource
    {
        var options = self
        options.from = location
        try options.check()

        progress.update("listing the backups")
        var source = try options.open(progress, relativeTime: relativeTime)
        source.addFlag(forRoot: store.root)
        return source
    }
}
