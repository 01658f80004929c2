import Foundation
import MartletRepository
import MartletServerProcesses
import MartletTestSupport
import Testing

/// The blocks of one section of the README that are marked `console`: commands after `$ `, each with its output.
struct Transcript {
    private struct Step {
        let command: String
        var output = ""
    }

    /// The last line of a command that runs until the reader ends it.
    private static let interruption = "^C\n"

    private var steps: [Step] = []

    /// The headings of the sections that have such blocks.
    static var headings: [String] { sections.filter { $0.text.contains("```console\n") }.map(\.heading) }

    private static var sections: [(heading: String, text: String)] {
        Shell.read(Repository.path("README.md")).components(separatedBy: "\n##").map { text in
            (String(text.drop { "# ".contains($0) }.prefix { $0 != "\n" }), text)
        }
    }

    /// - Parameter ports: The port that the test uses for each port that the README shows.
    init(_ heading: String, ports: [Int: Int] = [:]) throws {
        let section = try #require(Self.sections.first { $0.heading == heading })
        let text = Self.replacing(ports, in: section.text)

        for block in text.components(separatedBy: "```") where block.hasPrefix("console\n") {
            for line in block.components(separatedBy: "\n").dropFirst().dropLast() {
                if line.hasPrefix("$ ") {
                    steps.append(Step(command: String(line.dropFirst(2))))
                } else {
                    steps[steps.count - 1].output += line + "\n"
                }
            }
        }
        try #require(steps.contains { !$0.output.isEmpty })
    }

    /// Replaces whole numbers in one pass, because a used port can equal a shown one, or begin with its digits.
    static func replacing(_ ports: [Int: Int], in text: String) -> String {
        text.replacing(/:(\d+)/) { match -> String in
            guard let shown = Int(match.1), let used = ports[shown] else { return String(match.0) }
            return ":\(used)"
        }
    }

    /// Runs the commands in a directory that stands for the clone, and compares what they print.
    func check(in folder: TestDirectory, environment: [String: String] = [:]) async throws {
        let programs = URL(fileURLWithPath: try Binaries.martlet()).deletingLastPathComponent().path
        try FileManager.default.createDirectory(atPath: folder.path(".build-dev"), withIntermediateDirectories: true)
        try FileManager.default.createSymbolicLink(
            atPath: folder.path(".build-dev/debug"), withDestinationPath: programs)
        try FileManager.default.createSymbolicLink(
            atPath: folder.path("manifests"), withDestinationPath: Repository.path("manifests"))

        // Each command has a shell of its own, so those that change the shell are repeated.
        var settings = ["cd '\(folder.root)'", "exec 2>&1", "PATH='\(programs)':$PATH"]
        let environment = environment.merging(["ETCDCTL_COMMAND_TIMEOUT": "60s", "ETCDCTL_DIAL_TIMEOUT": "60s"]) { $1 }
        for (number, step) in steps.enumerated() {
            let log = folder.path("output-\(number)")
            let script = (settings + [step.command]).joined(separator: "\n")
            let shell = try ChildProcess(
                ["/bin/bash", "-c", script], environment: environment, output: log, errors: log)
            defer { shell.signal(SIGKILL) }

            var expected = step.output
            if expected.hasSuffix(Self.interruption) {
                expected.removeLast(Self.interruption.count)
                try await eventually("the output of \(step.command)") { Shell.read(log).count >= expected.count }
                #expect(shell.exitStatus == nil, "\(step.command) has ended by itself")
            } else {
                try #require(await shell.wait(atMost: .seconds(300)) != nil, "\(step.command) does not end")
            }

            #expect(Self.stable(Shell.read(log)) == Self.stable(expected), "\(step.command)")
            if ["export ", ". "].contains(where: step.command.hasPrefix) { settings.append(step.command) }
        }
    }

    /// The lines without what differs between runs. A member's ID follows from its port, and orders the list of
    /// members.
    private static func stable(_ output: String) -> [String] {
        let lines = output.components(separatedBy: "\n").map { $0.replacing(/^[0-9a-f]{12,16},/, with: "ID,") }
        return lines.first?.hasPrefix("ID,") == true ? lines.sorted() : lines
    }
}
