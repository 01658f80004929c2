import ArgumentParser
import MartletToolSupport
import RemoteStore

/// Shows the changes that `apply` would make. `ObjectStore.diff` does the work.
struct DiffCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "diff", abstract: "Show what apply would change; exit code 1 if anything",
        usage: "martletctl diff -f FILE [<options>]",
        discussion: "The exit code is 0 without a difference, and above 1 after any error.")

    @OptionGroup var manifests: ManifestOptions
    @OptionGroup var options: ResourceOptions
    @OptionGroup var pruning: PruningOptions
    @OptionGroup var secrets: SecretOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let settings = try ApplyOptions(options, pruning, secrets)
        let input = try manifests.read()
        let diff = try await global.withStore(options) { store, _ in
            do { return try await store.diff(input, options: settings) } catch let error as ManifestError {
                throw CommandError.invalidInput(error.description)
            }
        }

        for warning in diff.warnings { Output.error("Warning: " + warning) }
        Output.write(text: diff.text)
        if !diff.changes.isEmpty { throw Difference() }
    }

    /// Thrown if the manifests differ from the store. It is the only outcome of `diff` with the exit code 1.
    struct Difference: Error {}

    /// True if the arguments ask for `diff`, even if they are invalid. An error in the arguments must then exit with 2,
    /// because 1 means a difference.
    static func isRequested(by line: [String]) -> Bool {
        guard line.contains("diff") else { return false }
        // An unknown flag before the command takes the command's name for its value.
        guard let tree = try? CommandTree(line, tool: .current), !tree.isGroup else { return true }
        return tree.path.last == "diff"
    }
}
