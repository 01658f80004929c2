import ArgumentParser
import MartletPrimitives
import MartletToolSupport

/// The flags that `du` and `top` share.
struct UsageOptions: ParsableArguments {
    @Flag(help: "With etcd, read all values for exact sizes, instead of a sample of each resource.")
    var exact = false

    @Option(help: "Time for measuring WRITES/S, and between two tables of top. With du, 0 skips the measurement.")
    var interval = GoDuration.seconds(1)

    @Option(help: "Order by: bytes (including history), keys, writes (per second) or name.")
    var sort = UsageOrder.bytes
}

/// The flags of the commands that cover every resource. Scripts may pass the two hidden ones, which have no effect.
struct WholeStoreOptions: ParsableArguments {
    @Option(name: [.customShort("n", allowingJoined: true), .long], help: .hidden)
    var namespace: String?

    @Option(help: .hidden)
    var resource: String?

    @Option(help: "The prefix of all keys of objects.")
    var storagePrefix = "/registry"
}

enum UsageOrder: String, ExpressibleByArgument, CaseIterable {
    case bytes
    case keys
    case writes
    case name
}

/// Prints the size of each resource in the store.
struct DuCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "du", abstract: "Show keys, bytes and writes by resource",
        discussion: """
            HISTORY is the size of the old versions that a compaction removes. WRITES counts the writes of the live \
            keys since their creation. WATCHERS counts those of the member that responds, not of the cluster. \
            With etcd, HISTORY and WATCHERS are unknown, and BYTES with ~ are estimates.
            """)

    @OptionGroup var usage: UsageOptions
    @OptionGroup var options: WholeStoreOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        try await UsageTable.follow(global, options, usage, iterations: 1)
    }
}

/// Prints the size of each resource repeatedly.
struct ResourceTopCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "top", abstract: "Show keys, bytes and writes by resource, and keep the table up to date")

    @Flag(help: "Required, as in `martletctl top --keys`, which shows the same table.")
    var keys = false

    @Option(help: "Number of tables to print; 0 for no limit.")
    var iterations = 0

    @OptionGroup var usage: UsageOptions
    @OptionGroup var options: WholeStoreOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard keys else { throw CommandError.badArguments("top needs --keys") }
        try await UsageTable.follow(global, options, usage, iterations: iterations)
    }
}
