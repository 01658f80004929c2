import ArgumentParser
import MartletClient
import MartletPrimitives
import MartletToolSupport

/// `martletctl check`, whose loads, limits and messages are the same as etcdctl's.
struct CheckCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check", abstract: "Check a cluster's speed or memory under a load of writes",
        subcommands: [CheckPerfCommand.self, CheckDatascaleCommand.self])
}

struct CheckOptions: ParsableArguments {
    @Argument(help: .hidden)
    var words: [String] = []

    @Option(
        help: "The size of the load: s, m, l or xl, for 50, 200, 500 or 1,000 clients.",
        completion: .list(["s", "m", "l", "xl"]))
    var load = "s"

    @Flag(help: "Afterwards, compact the history of all keys, including those of other clients.")
    var autoCompact = false

    @Flag(help: "Defragment the endpoints afterwards.")
    var autoDefrag = false

    func size() throws(CommandError) -> (clients: Int, writesPerSecond: Int, keys: Int) {
        switch load {
        case "s", "small": (50, 150, 10_000)
        case "m", "medium": (200, 1000, 100_000)
        case "l", "large": (500, 8000, 1_000_000)
        case "xl", "xLarge": (1000, 15_000, 3_000_000)
        default: throw .badFeature("unknown load option \(load)")
        }
    }
}

struct CheckPerfCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "perf", abstract: "Write at a fixed rate, and judge throughput and latency")

    @Option(help: "The prefix of the written keys, which must be unused.")
    var prefix = "/etcdctl-check-perf/"

    @Option(help: "The length of the run.")
    var duration = GoDuration.seconds(60)

    @OptionGroup var options: CheckOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard duration.seconds >= 1 else { throw CommandError.badArguments("--duration must be at least 1s") }

        let rate = try options.size().writesPerSecond
        let results = try await CheckLoad.run(prefix: prefix, options, global) { load in
            await load.write(
                Int(Double(rate) * duration.seconds), keyBytes: 256, valueBytes: 1024,
                over: .nanoseconds(duration.nanoseconds))
        }

        let verdict = results.verdict(writesPerSecond: rate)
        CheckLoad.print(verdict)
        if verdict.last != "PASS" { throw CommandError.failure("") }
    }
}

struct CheckDatascaleCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "datascale", abstract: "Write many keys, and report the growth of the first endpoint's memory")

    @Option(help: "The prefix of the written keys, which must be unused.")
    var prefix = "/etcdctl-check-datascale/"

    @OptionGroup var options: CheckOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let size = try options.size()
        let (errors, bytes) = try await CheckLoad.run(prefix: prefix, options, global) { load in
            let before = try await residentBytes(load.configuration)
            CheckLoad.print([
                "Start data scale check for work load [\(size.keys) key-value pairs, 1024 bytes per key-value, "
                    + "\(size.clients) concurrent clients]."
            ])
            let results = await load.write(size.keys, keyBytes: 512, valueBytes: 512, over: nil)
            return (results.errorLines, try await residentBytes(load.configuration) - before)
        }

        CheckLoad.print(errors)
        guard errors.isEmpty else { throw CommandError.failure("") }
        CheckLoad.print(["PASS: Approximate system memory used : \(fixedPoint(bytes / 1_048_576, 2)) MB."])
    }

    private func residentBytes(_ client: EtcdClient.Configuration) async throws -> Double {
        let name = "process_resident_memory_bytes"
        let page = try await HTTPClient.send(.init("/metrics"), to: client.endpoints[0], tls: client.tls).text
        let line = page.split(separator: "\n").first { $0.hasPrefix(name + " ") }
        guard let bytes = line.flatMap({ Double($0.dropFirst(name.count + 1)) }), bytes.isFinite else {
            throw CommandError.failure("the metrics of \(client.endpoints[0]) lack \(name)")
        }
        return bytes
    }
}
