import ArgumentParser
import Glibc
import MartletClient
import MartletIOInterfaces
import MartletToolSupport

/// Runs martlet-bench in place of this process, with the endpoints and TLS files of the global options.
struct BenchCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bench", abstract: "Measure a server, or compare two, with martlet-bench",
        usage: "martletctl bench WORKLOAD [<options>]",
        discussion: """
            Unlike martlet-bench itself, the command keeps the keys that it has put, and stops the workloads put, \
            range and kube after 100,000 calls unless --total or --duration is given.
            """)

    /// For each workload, the options that `martletctl bench` accepts but does not pass on to martlet-bench.
    private static let unusedOptions = [
        "put": ["--consistency"], "range": [], "txn-mixed": [], "list": ["--key-size", "--sequential-keys", "--seed"],
        "watch": ["--key-size", "--key-space-size", "--sequential-keys", "--consistency", "--seed"],
        "kube": ["--key-size", "--key-space-size", "--sequential-keys", "--consistency", "--val-size"],
    ]

    @Argument(help: ArgumentHelp("The workload and its options: see `martlet-bench --help`.", valueName: "workload"))
    var words: [String] = []

    @OptionGroup var global: GlobalOptions

    func run() throws {
        var path = [CChar](repeating: 0, count: Int(PATH_MAX))
        let count = max(0, readlink("/proc/self/exe", &path, path.count))
        let ownPath = String(decoding: path[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)

        let arguments = (["martlet-bench"] + (try benchArguments())).map(RawText.cString) + [nil]
        if words.contains("--help") { Output.write(Array(helpPreface.utf8)) }

        signal(SIGPIPE, SIG_DFL)
        // A successful exec does not return. The binary beside this one is preferred to one in PATH.
        if !ownPath.isEmpty { execv(parentDirectory(of: ownPath) + "/martlet-bench", arguments) }
        execvp("martlet-bench", arguments)
        throw CommandError.failure("cannot run martlet-bench, beside this binary or from PATH: \(errorText(errno))")
    }

    /// The part of the help that martlet-bench does not know.
    private var helpPreface: String {
        guard let unused = words.first.flatMap({ Self.unusedOptions[$0] }) else { return "" }
        var text = Self.configuration.discussion + "\n\n"
        if !unused.isEmpty { text += "Accepted without effect: \(unused.joined(separator: " "))\n" }
        let global = DeclaredFlags.global.bySpelling.filter { $1.name != "--help" }.keys.sorted().joined(separator: " ")
        return text + "Global options, of which those for endpoints and TLS have an effect: \(global)\n\n"
    }

    /// Translates the arguments for martlet-bench. Those of a workload that `unusedOptions` lacks are passed unchanged.
    func benchArguments() throws(CommandError) -> [String] {
        guard let workload = words.first, let unused = Self.unusedOptions[workload] else { return words }

        var arguments: [String] = []
        var rest = words[...]
        while let word = rest.popFirst() {
            let (spelling, attached) = FlagScan.parts(word)
            if !unused.contains(spelling) {
                arguments.append(word)
            } else if attached.isEmpty, spelling != "--sequential-keys" {
                _ = rest.popFirst()
            }
        }

        let hasEnd = words.contains { ["--total", "--duration"].contains(FlagScan.parts($0).spelling) }
        if !hasEnd, ["put", "range", "kube"].contains(workload) { arguments += ["--total", "100000"] }
        if workload != "kube" { arguments.append("--keep") }

        let endpoints = try global.endpointList().map {
            !global.insecureTransport && Endpoint($0)?.security == .configured ? "https://" + $0 : $0
        }
        arguments += ["--endpoints", endpoints.joined(separator: ",")]
        for (name, path) in [("--cacert", global.cacert), ("--cert", global.cert), ("--key", global.key)]
        where !path.isEmpty { arguments += [name, path] }
        return arguments + (global.insecureSkipTLSVerify ? ["--insecure-skip-tls-verify"] : [])
    }
}
