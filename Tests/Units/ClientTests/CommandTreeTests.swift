import ArgumentParser
import Foundation
import MartletRepository
import Testing

@testable import martletctl

/// Tests that all commands can be parsed: as they are declared, and as the manual shows them.
@Suite struct CommandTreeTests {
    /// The text without the blocks that are marked as `text`, which show output.
    private static func withoutOutput(_ text: String) -> String {
        text.components(separatedBy: "```").filter { !$0.hasPrefix("text\n") }.joined(separator: "```")
    }

    /// Every `martletctl` command in the documents must parse. A command may begin with variable assignments and span
    /// several lines. Shell variables are not expanded; `$new` and `$old` stand for options and are dropped.
    @Test func commandsAreKnown() throws {
        var count = 0
        for (path, text) in try Repository.documents() {
            for line in Self.withoutOutput(text).replacing(/\\\n/, with: " ").split(separator: "\n") {
                guard let match = line.firstMatch(of: /^\s*([A-Z_]+=\S+ )*(\S*\/)?martletctl (.*)/) else { continue }
                let command = match.3.prefix { !"#|>&".contains($0) }
                let words = command.split(separator: " ").map(String.init).filter { !["$new", "$old"].contains($0) }

                count += 1
                #expect(throws: Never.self, "\(path): \(line)") {
                    let words = words.map { $0.trimmingCharacters(in: ["\""]) }
                    _ = try Martletctl.parseAsRoot(ArgumentForm(words, environment: { _ in nil }).arguments)
                }
            }
        }

        #expect(count > 20)
    }

    /// The parser accepts the declarations of all commands. It checks a declaration only when the command is used.
    @Test func everyCommandCanBeParsed() throws {
        let arguments = [
            "snapshot convert": ["a", "b"], "hashkv": ["a"], "migrate to-etcd": ["--data-dir", "a"],
            "completion": ["bash"], "backup list": ["a"], "backup log": ["a"], "backup verify": ["a"],
            "migrate from-kine": ["a", "--data-dir", "b"], "migrate to-kine": ["a"], "backup save": ["a"],
            "join": ["a"], "backup remove": ["a", "--history", "1"],
        ]

        func visit(_ command: any ParsableCommand.Type, _ path: [String]) throws {
            let subcommands = command.configuration.subcommands
            if subcommands.isEmpty {
                let required = arguments[path.joined(separator: " ")] ?? []
                #expect(throws: Never.self) { try Martletctl.parseAsRoot(path + required) }
            }
            for subcommand in subcommands { try visit(subcommand, path + [subcommand._commandName]) }
        }

        try visit(Martletctl.self, [])
    }
}
