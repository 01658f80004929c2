import ArgumentParser
import MartletToolSupport

@main enum Main {
    static func main() async {
        Interruption.catchSignals()
        await MartletBench.main()
    }
}

/// A load generator that measures a server with etcd's API, or compares Martlet with etcd.
///
/// A workload supplies requests and checks responses through `LoadSource`. `LoadHarness` owns the event loops and
/// connections, and runs one `LoadLoop` on each event loop. A source and its histograms belong to that event loop;
/// their results are merged after the run. The comparison commands start new servers for every round.
///
/// A wrong response during the measurement fails the run. Workloads write only under `KeySpace.root`, except for the
/// Kubernetes workload, which requires `/registry/` to be empty or `--overwrite` to be given.
struct MartletBench: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "martlet-bench", abstract: "Measure a server with etcd's API, or compare Martlet with etcd.",
        discussion: "The first interrupt stops a run and removes its keys; the second exits at once.",
        subcommands: [
            PutCommand.self, RangeCommand.self, ListCommand.self, TxnMixedCommand.self, WatchCommand.self,
            KubeCommand.self, CompareCommand.self, CompareClusterCommand.self,
        ])
}
