import Foundation
import MartletPrimitives
import MartletYAML
import Testing

@testable import MartletHostPlans

/// Seeded names go through the function of each syntax, and then through a program that reads that syntax.
@Suite struct QuotingTests {
    /// These join the character before or after them into one grapheme, or look like a space.
    private static let joiners = ["\u{301}", "\u{200d}", "\u{fe0f}", "\u{600}", "\u{a0}", "é"]
    private static let marks = #"'''"""\\  $`;&|<>(){}[]*?!#~=%:,-zq"#.map { String($0) }
    private static let controls = ["\n", "\r", "\t", "\u{1b}", "\u{85}", "\u{2028}", "\u{feff}"]
    private static let asksSystemd =
        FileManager.default.fileExists(atPath: "/usr/bin/systemd-analyze")
        || ProcessInfo.processInfo.environment["MARTLET_SOAK"] == "1"

    private let root = FakeRoot()

    private func names(with further: [String] = []) -> [String] {
        var random = PRNG(seed: 1)
        let pieces = Self.marks + Self.joiners + Self.joiners + further
        return (0..<500).map { _ in
            (0..<random.next(in: 1..<9)).map { _ in pieces[random.next(in: 0..<pieces.count)] }.joined()
        }
    }

    /// Runs a program in the test's directory, and returns the fields of its output.
    private func fields(of arguments: [String], endingWith end: UInt8 = 0) throws -> [[UInt8]] {
        let output = Pipe()
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = ["--chdir", root.path] + arguments
        process.standardOutput = output
        process.standardError = FileHandle.nullDevice
        try process.run()

        let bytes = [UInt8](output.fileHandleForReading.readDataToEndOfFile())
        process.waitUntilExit()
        return bytes.split(separator: end, omittingEmptySubsequences: false).dropLast().map { Array($0) }
    }

    /// Swift calls two strings equal even if their accents are encoded differently.
    private func bytes(_ texts: [String]) -> [[UInt8]] { texts.map { Array($0.utf8) } }

    @Test(arguments: ["sh", "bash"]) func aShellReadsEachNameAsOneWord(shell: String) throws {
        let names = names(with: Self.controls) + [""]
        try root.write("/script", #"printf '%s\0' "# + names.map(shellWord).joined(separator: " "))

        #expect(try fields(of: [shell, "script"]) == bytes(names))
    }

    @Test func onlyATypableNameGetsACommand() {
        #expect(objectWords(kind: "role", name: "system:view", namespace: "shop") == "role system:view -n shop")
        #expect(objectWords(kind: "clusterrole", name: "--yes", namespace: nil) == "clusterrole/--yes")
        #expect(names().allSatisfy(isTypable))

        for name in ["a\nb", "a\u{1b}[2K", "a\u{202e}b", String(decoding: [0xff], as: UTF8.self)] {
            #expect(objectWords(kind: "role", name: name, namespace: "shop") == nil)
        }
    }

    @Test func libyamlReadsTheSettingsOfK3s() throws {
        let names = names(with: Self.controls)
        let document = try #require(try YAMLNode.documents(in: ServerRecord.yaml(["node-label": names])).first)

        let read = try #require(document.entries?.first?.value.elements).compactMap(\.text)
        #expect(bytes(read) == bytes(names))
    }

    @Test func anEnvironmentFileIsReadBack() {
        let names = names(with: ["\t", "\u{85}", "\u{2028}"])
        let read = names.compactMap { Settings(text: Settings(["A": $0, "B": "b"]).text)["A"] }

        #expect(bytes(read) == bytes(names))
    }

    @Test(.enabled(if: asksSystemd, "without systemd, only make soak runs it"))
    func systemdReadsEachPathOfAUnit() throws {
        let paths = names().map { "/srv/" + $0 }
        let lines = paths.map { "RequiresMountsFor=\(unitWord($0))\n" }
        try root.write("/a.service", "[Service]\nExecStart=/bin/true\n[Unit]\n" + lines.joined())

        let command = ["SYSTEMD_LOG_LEVEL=debug", "systemd-analyze", "verify", "--man=no", "./a.service"]
        let dump = try fields(of: command, endingWith: UInt8(ascii: "\n"))
        let read = dump.filter { $0.starts(with: "\t\tRequiresMountsFor: ".utf8) }
        #expect(Set(read) == Set(bytes(paths.map { "\t\tRequiresMountsFor: \($0) (origin-file)" })))
    }

    @Test(.enabled(if: asksSystemd, "without systemd, only make soak runs it"))
    func systemdReadsAnEnvironmentFile() throws {
        // This generator has the parser of `EnvironmentFile`, but also expands variables. It prints for a shell.
        let generator = "/usr/lib/systemd/user-environment-generators/30-systemd-environment-d-generator"
        let names = names().filter { !$0.utf8.contains(UInt8(ascii: "$")) }
        var settings = Settings()
        for (number, name) in names.enumerated() { settings["A\(number)"] = "a" + name }
        try root.write("/environment.d/a.conf", settings.text)

        let variables = names.indices.map { "\"$A\($0)\"" }.joined(separator: " ")
        let script = "eval \"$(\(generator))\"; printf '%s\\0' \(variables)"
        let read = try fields(of: ["XDG_CONFIG_HOME=\(root.path)", "HOME=~", "sh", "-c", script])
        #expect(read == bytes(names.map { "a" + $0 }))
    }

    @Test func aPathHasThePartsThatCoreutilsSee() throws {
        let paths = zip(names(), names().reversed()).map { "/srv/\($0)/\($1)" }
        try root.write("/paths", paths.joined(separator: "\0"))

        let parents = try fields(of: ["xargs", "-0", "-a", "paths", "dirname", "-z"])
        #expect(bytes(paths.compactMap { $0.prefix(beforeLastByte: "/") }) == parents)

        let files = try fields(of: ["xargs", "-0", "-a", "paths", "basename", "-az"])
        #expect(bytes(paths.map { String($0.split(atByte: "/")[2]) }) == files)
    }

    @Test func noAccentLetsASavedManifestLeaveItsDirectory() {
        var record = ServerRecord()
        record.files = ["../\u{301}a", "/\u{301}a", "own/\u{301}a"].map { ServerRecord.File(.manifest, $0, []) }

        #expect(ServerRecord(text: record.text).files.map(\.path) == ["own/\u{301}a"])
    }
}
