import ArgumentParser
import MartletToolSupport

struct CompareClusterCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compare-cluster",
        abstract: "Run workloads on three members of Martlet and etcd in turn and print the ratios",
        discussion: CompareOptions.listing(ClusterWorkloads.all))

    @OptionGroup var options: CompareOptions

    func run() async throws {
        try await options.compare(ClusterWorkloads.all, defaultRounds: 1) {
            (workload, isMartlet) throws(CommandError) in
            try await measure(workload, isMartlet: isMartlet)
        }
    }

    /// Runs one workload on a fresh cluster.
    private func measure(
        _ workload: CompareWorkload<ClusterContext>, isMartlet: Bool
    ) async throws(CommandError) -> [(CompareMetric, Double)] {
        let paths = options.paths(isMartlet: isMartlet)
        let cluster = try ClusterProcesses(path: paths.path, directory: paths.directory + "-cluster")

        do throws(CommandError) {
            let figures = try await workload.run(
                ClusterContext(cluster: cluster, scale: options.scale, progress: options.progress))
            await cluster.stop()
            cluster.clean()
            return figures
        } catch {
            // Keeps the directory, because its logs explain the failure.
            await cluster.stop()
            throw error
        }
    }
}
