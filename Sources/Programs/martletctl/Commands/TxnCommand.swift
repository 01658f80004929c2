import ArgumentParser
import MartletClient
import MartletEtcdAPI
import MartletToolSupport

struct TxnCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "txn", abstract: "Run a transaction read from standard input",
        discussion: #"""
            The input has three parts, each ended by an empty line: the comparisons, the requests to run if all of \#
            them hold, and those to run otherwise. This writes a key only if it is still at revision 3:

            `printf 'mod("k") = "3"\n\nput k new\n\n\n' | martletctl txn`
            """#)

    @Argument(help: .hidden)
    var words: [String] = []

    @Flag(name: .shortAndLong, help: "Print a prompt before each part of the transaction.")
    var interactive = false

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard words.isEmpty else { throw CommandError.badArguments("txn command does not accept argument") }
        let printer = try global.printer()
        var lines = StandardInput()
        let request = try readTxn(prompts: interactive, nextLine: { lines.nextLine() })
        try global.checkSize(request)
        let response = try await global.session { client in try await client.txn(request) }
        Output.write(try printer.txn(response))
    }
}

/// Reads the three blocks of a transaction. `nextLine` returns nil at the end of input, which must not be within a
/// block.
func readTxn(
    prompts: Bool, nextLine: () -> [UInt8]?
) throws(CommandError) -> Etcdserverpb_TxnRequest {
    /// Reads the lines up to the next empty line.
    func block(_ prompt: String, _ take: ([UInt8]) throws(CommandError) -> Void) throws(CommandError) {
        if prompts { Output.write(Array((prompt + "\n").utf8)) }
        while true {
            guard let line = nextLine() else { throw .invalidInput("EOF") }
            let trimmed = TxnGrammar.trimmed(line)
            if trimmed.isEmpty { return }
            try take(trimmed)
        }
    }

    var request = Etcdserverpb_TxnRequest()
    try block("compares:") { (line) throws(CommandError) in request.compare.append(try TxnGrammar.compare(line)) }
    try block("success requests (get, put, del):") { (line) throws(CommandError) in
        request.success.append(try TxnGrammar.operation(line))
    }
    try block("failure requests (get, put, del):") { (line) throws(CommandError) in
        request.failure.append(try TxnGrammar.operation(line))
    }
    return request
}
