import ArgumentParser
import MartletToolSupport
import RemoteStore

/// A workload of a comparison. It runs on new servers.
struct CompareWorkload<Context>: Sendable {
    /// The name for `--only`.
    var name: String
    /// A description for the report.
    var summary: String
    /// The reason why this machine cannot run the workload, if there is one.
    var obstacle: @Sendable () -> String? = { nil }
    /// Runs the workload and returns its figures.
    var run: @Sendable (Context) async throws(CommandError) -> [(CompareMetric, Double)]
}

/// The options of both comparisons, and their common loop.
struct CompareOptions: ParsableArguments {
    @Option(help: "Martlet's server executable.")
    var martlet: String

    @Option(help: "etcd's server executable.")
    var etcd: String

    @Option(help: "A directory for data directories; they are removed afterwards.")
    var work = ".bench"

    @Option(help: "Number of runs of each workload on each server; by default 5, for clusters 1.")
    var rounds: Int?

    @Option(help: "Run only these workloads, separated by commas.")
    var only = ""

    @Option(help: "Fraction of the full sizes, times and counts, for a quick test.")
    var scale = 1.0

    @Flag(help: "Print the table in Markdown.")
    var markdown = false

    @Flag(help: "Print one JSON object with the values of every round.")
    var json = false

    func validate() throws {
        guard (rounds ?? 1) > 0, scale > 0, scale <= 1 else {
            throw ValidationError("--rounds must be positive, --scale above 0 and at most 1")
        }
    }

    /// The progress display of the workloads.
    var progress: Progress { json ? .none : .onTerminal() }

    /// The executable of one of the two servers, and a new directory for its data. The name is random, because
    /// the directory is removed afterwards, and `--work` may contain a real store, as /var/lib does.
    func paths(isMartlet: Bool) -> (path: String, directory: String) {
        let name = isMartlet ? "martlet" : "etcd"
        let suffix = String(UInt64.random(in: 0...UInt64.max), radix: 36)
        return (isMartlet ? martlet : etcd, "\(work)/\(name)-\(suffix)")
    }

    /// Runs the selected workloads on both servers in turn and prints the report. Throws if a workload fails.
    ///
    /// - Parameters:
    ///   - defaultRounds: number of rounds without `--rounds`.
    ///   - notes: remarks for the report.
    ///   - measure: runs one workload on a new server or cluster.
    func compare<Context>(
        _ all: [CompareWorkload<Context>], defaultRounds: Int, notes: [String] = [],
        measure: (CompareWorkload<Context>, _ isMartlet: Bool) async throws(CommandError) -> [(CompareMetric, Double)]
    ) async throws(CommandError) {
        let rounds = rounds ?? defaultRounds
        var report = CompareReport(rounds: rounds, martletPath: martlet, etcdPath: etcd)
        report.notes = notes

        for workload in try selected(all) {
            if let obstacle = workload.obstacle() {
                report.notes.append("\(workload.name): not measured: \(obstacle)")
                continue
            }

            for round in 0..<rounds {
                // Servers alternate, so that a drift in the machine's speed affects both.
                for isMartlet in [true, false] {
                    let name = isMartlet ? "martlet" : "etcd"
                    Output.error("\(workload.name), round \(round + 1) of \(rounds): \(name)")
                    do throws(CommandError) {
                        for (metric, value) in try await measure(workload, isMartlet) {
                            report.add(value, metric, workload: workload.name, isMartlet: isMartlet)
                        }
                    } catch {
                        report.failures.append("\(workload.name) on \(name): \(error.message)")
                    }
                    Interruption.endIfRaised()
                }
            }
        }

        Output.write(Array(formatted(report).utf8))
        if let failure = report.failures.first { throw .failure(failure) }
    }

    private func formatted(_ report: CompareReport) -> String {
        if json { return report.json.prettyPrinted + "\n" }
        return markdown ? report.markdown() : report.text()
    }

    private func selected<Context>(
        _ all: [CompareWorkload<Context>]
    ) throws(CommandError) -> [CompareWorkload<Context>] {
        let names = only.split(separator: ",").map(String.init)
        for name in names where !all.contains(where: { $0.name == name }) {
            let known = all.map(\.name).joined(separator: ", ")
            throw .badArguments("there is no workload \"\(name)\"; there are: \(known)")
        }
        return all.filter { names.isEmpty || names.contains($0.name) }
    }

    /// The workloads, for a command's help.
    static func listing<Context>(_ all: [CompareWorkload<Context>]) -> String {
        "Workloads: " + all.map { "\($0.name) (\($0.summary))" }.joined(separator: "; ")
    }
}
