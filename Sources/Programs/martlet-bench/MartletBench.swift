import ArgumentParser
import MartletToolSupport

@main enum Main {
    static func main() async {
        Interruption.catchSignals()
        await MartletBench.main()
    }
}

/// Load generator: measures a server with etcd's API, or compares Martlet with etcd.
struct MartletBench: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "martlet-bench", abstract: "Measure a server with etcd's API, or compare Martlet with etcd.",
        discussion: "The first interrupt stops a run and removes its keys; the second exits at once.",
        subcommands: [
            PutCommand.self, RangeCommand.self, ListCommand.self, TxnMixedCommand.self, WatchCommand.self,
            KubeCommand.self, CompareCommand.self, CompareClusterCommand.self,
        ])
}
