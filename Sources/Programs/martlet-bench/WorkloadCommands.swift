import ArgumentParser
import MartletToolSupport

struct PutCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "put", abstract: "Put values of one size")

    @OptionGroup var load: LoadOptions<StandardDefaults>
    @OptionGroup var keys: KeyOptions
    @OptionGroup var values: ValueOptions

    func run() async throws {
        var settings = keys.applied(to: load.settings)
        settings.valueBytes = values.valSize
        try await load.run(removesKeys: !values.keep) { (target) throws(CommandError) in
            try await SimpleWorkloads.put(target, settings)
        }
    }
}

struct RangeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "range", abstract: "Read single keys")

    @OptionGroup var load: LoadOptions<StandardDefaults>
    @OptionGroup var keys: KeyOptions
    @OptionGroup var values: ValueOptions
    @OptionGroup var reads: ReadOptions

    @Flag(help: "Read the keys that an earlier run left with --keep.")
    var noFill = false

    func run() async throws {
        var settings = keys.applied(to: load.settings)
        settings.valueBytes = values.valSize
        settings.isSerializable = reads.isSerializable

        try await load.run(removesKeys: !values.keep && !noFill) { (target) throws(CommandError) in
            try await SimpleWorkloads.range(target, settings, fills: !noFill)
        }
    }
}

struct ListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "list", abstract: "Read a whole prefix with each call")

    /// Each call reads all keys: more calls in flight would only wait.
    enum Defaults: LoadDefaults { static var clients: Int { 1 } }

    @OptionGroup var load: LoadOptions<Defaults>
    @OptionGroup var values: ValueOptions
    @OptionGroup var reads: ReadOptions

    @Option(help: "Number of keys under the prefix.")
    var keySpaceSize = 10_000

    @Flag(help: "Read the keys that an earlier run left with --keep.")
    var noFill = false

    func validate() throws {
        if keySpaceSize <= 0 { throw ValidationError("--key-space-size must be positive") }
    }

    func run() async throws {
        var settings = load.settings
        settings.keyCount = keySpaceSize
        settings.valueBytes = values.valSize
        settings.isSerializable = reads.isSerializable

        try await load.run(removesKeys: !values.keep && !noFill) { (target) throws(CommandError) in
            try await SimpleWorkloads.list(target, settings, fills: !noFill)
        }
    }
}

struct TxnMixedCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "txn-mixed", abstract: "Read and put in transactions",
        discussion: "A read begins at a random key and returns at most --limit keys.")

    @OptionGroup var load: LoadOptions<StandardDefaults>
    @OptionGroup var keys: KeyOptions
    @OptionGroup var values: ValueOptions
    @OptionGroup var reads: ReadOptions

    @Option(help: "Reads per write.")
    var rwRatio = 1.0

    @Option(help: "Limit of keys in a response.")
    var limit = 1000

    func validate() throws {
        guard rwRatio >= 0, rwRatio.isFinite else { throw ValidationError("--rw-ratio must be a number from 0 up") }
        guard limit >= 0 else { throw ValidationError("--limit must not be negative") }
    }

    func run() async throws {
        var settings = keys.applied(to: load.settings)
        settings.valueBytes = values.valSize
        settings.isSerializable = reads.isSerializable

        try await load.run(removesKeys: !values.keep) { (target) throws(CommandError) in
            try await SimpleWorkloads.txnMixed(target, settings, readsPerWrite: rwRatio, limit: limit)
        }
    }
}

struct WatchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "watch", abstract: "Put keys that many watchers watch, and check the events",
        discussion: "Each put is an event for every watcher.")

    /// Without a rate, 1,000 watchers would receive a hundred million events a second.
    enum Defaults: LoadDefaults { static var rate: Double { 500 } }

    @OptionGroup var load: LoadOptions<Defaults>
    @OptionGroup var values: ValueOptions

    @Option(help: "Number of watchers.")
    var watchers = 1000

    @Option(help: "Number of streams that share the watchers.")
    var streams = 100

    @Flag(help: "Request the previous value with each event.")
    var prevKv = false

    func validate() throws {
        guard watchers >= 0, streams >= 0 else {
            throw ValidationError("--watchers and --streams must not be negative")
        }
        if watchers > 0, streams == 0 { throw ValidationError("--streams must be positive") }
    }

    func run() async throws {
        let workload = WatchWorkload(
            watchers: watchers, streams: streams, withPrevious: prevKv, valueBytes: max(16, values.valSize))
        try await load.run(removesKeys: !values.keep) { (target) throws(CommandError) in
            try await workload.run(target, load.settings)
        }
    }
}

struct KubeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kube", abstract: "Send the calls of a Kubernetes API server, and check the responses")

    @OptionGroup var load: LoadOptions<StandardDefaults>
    @OptionGroup var samples: SampleOptions

    @Option(help: "Objects to create before measuring.")
    var objects = 4000

    @Option(help: "Seed of the random choices.")
    var seed: UInt64 = 1

    @Flag(help: "Delete all existing keys under /registry.")
    var overwrite = false

    @Flag(help: "Use one connection for a resource's writes and watch. With --conns 60 and --rate: like an API server.")
    var perResource = false

    func run() async throws {
        var settings = load.settings
        settings.seed = seed
        let workload = KubeWorkload(
            objects: objects, samples: try samples.load(), overwrites: overwrite, hasConnectionPerResource: perResource)

        // The workload removes its keys by itself: they are under /registry.
        try await load.run(removesKeys: false) { (target) throws(CommandError) in
            try await workload.run(target, settings)
        }
    }
}
