import ArgumentParser
import Glibc
import MartletClient
import MartletDoctor
import MartletPrimitives
import MartletToolSupport
import MartletTransport

struct TopCommand: AsyncParsableCommand {
    /// The number of recent samples that the sync latency distribution covers.
    private static let windowSamplesMax = 10

    static let configuration = CommandConfiguration(
        commandName: "top", abstract: "Show the members of a cluster live",
        discussion: """
            LAG is the number of log entries that the member has not applied. FSYNC P99 covers the last ten intervals, \
            or with --once the time since the member started. It needs /console or /metrics on the client URL. \
            Press Ctrl-C to exit.
            """)

    @Option(help: "Time between two updates.")
    var interval = GoDuration.seconds(1)

    @Flag(help: "Print one table, with rates over one interval, and exit.")
    var once = false

    @Flag(help: "Show keys, bytes and writes by resource instead of members.")
    var keys = false

    @OptionGroup var resources: WholeStoreOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        if keys {
            var usage = UsageOptions()
            // Sets every option, because defaults apply only to options that the parser has read.
            usage.interval = interval
            usage.exact = false
            usage.sort = .bytes
            return try await UsageTable.follow(global, resources, usage, iterations: once ? 1 : 0)
        }

        guard interval.nanoseconds >= 10_000_000 else {
            throw CommandError.badArguments("--interval must be at least 10ms")
        }

        let sampler = try ClusterSampler(global)
        do {
            if once {
                try await printOnce(sampler)
            } else {
                try await refresh(sampler)
            }
        } catch {
            await sampler.close()
            throw error
        }
        await sampler.close()
    }

    private func printOnce(_ sampler: ClusterSampler) async throws {
        let before = try await sampler.sample()
        try await Task.pause(for: .nanoseconds(interval.nanoseconds))
        let view = TopView(try await sampler.sample(), before: before, base: nil)
        Output.write(Array((view.lines().joined(separator: "\n") + "\n").utf8))
    }

    private func refresh(_ sampler: ClusterSampler) async throws {
        let isTerminal = isatty(1) == 1
        var window: [ClusterSample] = []
        if isTerminal { Output.write(Array("\u{1b}[2J".utf8)) }

        while true {
            let start = ContinuousClock.now
            let sample = try await sampler.sample()
            let lines = TopView(sample, before: window.last, base: window.first).lines()
            Output.write(Array((isTerminal ? Self.redrawn(lines) : lines.joined(separator: "\n") + "\n\n").utf8))

            window.append(sample)
            if window.count > Self.windowSamplesMax { window.removeFirst() }
            try await Task.pause(for: start + .nanoseconds(interval.nanoseconds) - .now)
        }
    }

    /// Draws over the previous screen and erases the rest of each line. Lines are cut at the screen's width, because
    /// wrapped lines would shift the others.
    private static func redrawn(_ lines: [String]) -> String {
        var size = winsize()
        let columns = ioctl(1, UInt(TIOCGWINSZ), &size) == 0 && size.ws_col > 0 ? Int(size.ws_col) : Int.max
        let rows = size.ws_row > 1 ? Int(size.ws_row) - 1 : Int.max
        let screen = lines.prefix(rows).map { $0.prefix(columns) + "\u{1b}[K\r\n" }
        return "\u{1b}[H" + screen.joined() + "\u{1b}[J"
    }
}
