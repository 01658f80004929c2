import ArgumentParser
import MartletServerProcesses
import MartletToolSupport

struct CompareCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compare",
        abstract: "Run workloads on Martlet and etcd in turn and print the ratios",
        discussion: CompareOptions.listing(CompareWorkloads.all))

    @OptionGroup var options: CompareOptions
    @OptionGroup var sampleOptions: SampleOptions

    func run() async throws {
        let samples = try sampleOptions.load()
        try await options.compare(
            CompareWorkloads.all, defaultRounds: 5, notes: ["kube: values are \(SampleObjects.describe(samples))"]
        ) { (workload, isMartlet) throws(CommandError) in
            try await measure(workload, isMartlet: isMartlet, samples)
        }
    }

    /// Runs one workload on a fresh server.
    private func measure(
        _ workload: CompareWorkload<CompareContext>, isMartlet: Bool, _ samples: SampleObjects?
    ) async throws(CommandError) -> [(CompareMetric, Double)] {
        let paths = options.paths(isMartlet: isMartlet)
        let server = try ServerProcess(path: paths.path, directory: paths.directory)

        do throws(CommandError) {
            _ = try await server.startAndMeasure()
            let figures = try await workload.run(
                CompareContext(server: server, scale: options.scale, progress: options.progress, samples: samples))
            await server.discard()
            return figures
        } catch {
            // Keeps the directory, because its log explains the failure.
            await server.terminate()
            throw error
        }
    }
}
