import ArgumentParser
import FoundationEssentials
import MartletClient
import MartletConformance
import MartletIOInterfaces
import MartletSystemIO
import MartletTransportSecurity
import MartletVersioning

/// The command line of the conformance suite.
struct ConformanceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "martlet-conformance",
        abstract: "Checks, case by case, whether a server has the semantics of the etcd v3 API.",
        discussion: """
            Runs against any endpoint, with key prefixes of its own. Cases that compact, fill or kill a server run \
            only on servers that --server-command starts, or on the endpoints when they are --exclusive and have no \
            foreign keys. Exits with 1 when a required case fails, with 2 when it could not run.
            """,
        version: "martlet-conformance \(Release.version)",
        subcommands: [RunCommand.self, ListCommand.self, MatrixCommand.self], defaultSubcommand: RunCommand.self)

    /// Runs the command from the command line and exits with its status.
    static func runToEnd() async -> Never {
        do {
            var command = try parseAsRoot(ProcessArguments.words)
            if var asynchronous = command as? any AsyncParsableCommand {
                try await asynchronous.run()
            } else {
                try command.run()
            }
            exit(withError: nil)
        } catch {
            exit(withError: error)
        }
    }
}

/// The option for the directory of the case files.
struct CasesOption: ParsableArguments {
    @Option(
        help: ArgumentHelp("The directory of the case files, in place of the shipped ones.", valueName: "directory"))
    var cases: String?

    /// Loads the cases from `--cases`. Without that option it searches the directories of the tarball and the Debian
    /// package, then the working directory, and then the checkout in which the binary was built.
    func load() throws -> [Case] {
        if let cases { return try Suite.load(directory: cases) }

        // The first argument lacks the directory if the binary was found through PATH.
        let program = try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")
        var directory = URL(fileURLWithPath: program ?? ProcessArguments.programPath).resolvingSymlinksInPath()
        let binaryDirectory = directory.deletingLastPathComponent().path
        var candidates = [
            binaryDirectory + "/cases", binaryDirectory + "/../share/martlet-conformance/cases", "conformance/cases",
            "cases",
        ]
        for _ in 0..<6 {
            directory.deleteLastPathComponent()
            candidates.append(directory.path + "/conformance/cases")
        }

        for candidate in candidates where FileManager.default.fileExists(atPath: candidate) {
            return try Suite.load(directory: candidate)
        }
        throw SuiteError("the case files are not found: name their directory with --cases")
    }
}

/// The options that choose cases.
struct ChoiceOptions: ParsableArguments {
    @Option(name: .customLong("only"), help: ArgumentHelp("Only this area; may be repeated.", valueName: "area"))
    var areas: [String] = []

    @Option(
        name: .customLong("case"),
        help: ArgumentHelp("Only cases whose name contains this text; may be repeated.", valueName: "text"))
    var filters: [String] = []

    @Flag(help: "Each --case is the whole name of a case.")
    var exact = false

    @Flag(help: "Leave out the cases that are declared slow. Most of them race against a short lease.")
    var noSlow = false

    @Option(help: "Cases that hold at this API level (3.4, 3.5, 3.6, 3.7); default: what the server's version claims.")
    var level: String?

    func parsedLevel() throws -> Level? {
        guard let level else { return nil }
        guard let parsed = Level(level) else { throw SuiteError("\(level) is not an API level") }
        return parsed
    }

    func selection() throws -> Selection {
        for area in areas where !Suite.areas.contains(area) {
            throw SuiteError("there is no area \(area); areas: \(Suite.areas.joined(separator: ", "))")
        }

        var selection = Selection()
        selection.areas = Set(areas)
        selection.filters = filters
        selection.isExact = exact
        selection.includesSlow = !noSlow
        return selection
    }
}
