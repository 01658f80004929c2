import ArgumentParser
import FoundationEssentials
import MartletConformance

/// `martlet-conformance list`: prints the cases.
struct ListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "list", abstract: "Lists the cases.")

    @OptionGroup var choice: ChoiceOptions
    @OptionGroup var casesOption: CasesOption

    func run() async throws {
        let cases = try choice.selection().apply(to: casesOption.load(), level: choice.parsedLevel())
        for item in cases {
            let needs = item.needs.map(\.rawValue).sorted().joined(separator: ",")
            print("\(item.id)\t\(item.level)\t\(needs)\t\(item.doc)")
        }
        print("\(cases.count) cases")
    }
}

/// `martlet-conformance matrix`: compares servers by their JSON reports.
struct MatrixCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "matrix", abstract: "Writes several JSON reports side by side, as Markdown.")

    @Argument(help: ArgumentHelp("Reports: NAME=FILE, in the order of the columns.", valueName: "name=file"))
    var reports: [String]
    @Option(help: ArgumentHelp("Markdown that follows the table.", valueName: "file"))
    var append: String?
    @Option(help: ArgumentHelp("Writes there; otherwise to the standard output.", valueName: "file"))
    var output: String?

    @Flag(help: "Only the totals and the differences, without a row for each case.")
    var brief = false

    func run() async throws {
        let columns = try reports.map { text in
            let parts = text.split(separator: "=", maxSplits: 1).map(String.init)
            guard parts.count == 2 else { throw ValidationError("\(text): NAME=FILE is expected") }
            return (name: parts[0], report: try RunReport(json: try String(contentsOfFile: parts[1], encoding: .utf8)))
        }

        var text = brief ? Matrix(columns).briefMarkdown : Matrix(columns).markdown
        if let append { text += "\n" + (try String(contentsOfFile: append, encoding: .utf8)) }
        if let output {
            try Data(text.utf8).write(to: URL(fileURLWithPath: output))
        } else {
            print(text, terminator: "")
        }
    }
}
