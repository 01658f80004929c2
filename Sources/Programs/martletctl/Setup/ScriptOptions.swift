import ArgumentParser
import MartletHost
import MartletHostSteps
import MartletToolSupport

/// The flag with which a script reads the result of a host command.
struct ScriptOptions: ParsableArguments {
    @Option(
        name: [.customShort("w"), .long],
        help: ArgumentHelp("With json, print the result as JSON, and the text on stderr.", valueName: "simple|json"),
        completion: .list(["simple", "json"]))
    var writeOut = "simple"

    func run(_ consent: ConsentOptions, _ body: (HostCommand) async throws -> Void) async throws {
        switch writeOut {
        case "simple": try await consent.run(body)
        case "json": try await HostOutput.reportingAsJSON { try await consent.run(body) }
        default: throw CommandError.badFeature("this command supports the output formats simple and json")
        }
    }

    /// Reads a file, or standard input for `-`. The error omits the path, which may be the secret itself.
    static func secret(in path: String, flag: String) throws -> String {
        if path == "-" { return String(decoding: StandardInput.readAll(), as: UTF8.self) }

        guard let text = try? HostFiles.read(path) else {
            throw CommandError.failure("\(flag) takes a readable file, or - for standard input")
        }
        return text
    }
}
