import Foundation
import MartletRepository
import MartletServerProcesses
import MartletTestSupport

@testable import RemoteStore

/// The files of the project's `manifests` directory.
enum ManifestFiles {
    static let root = Repository.path("manifests")

    /// The paths of all files, relative to the directory. The chart is left out, because only Helm can read its
    /// templates. `Tests/Installation/test_chart.py` checks it. Likewise, ansible-lint checks the collection.
    static func all() throws -> [String] {
        let names = FileManager.default.enumerator(atPath: root)?.compactMap { $0 as? String } ?? []
        let files = names.filter { name in
            var isFolder: ObjCBool = false
            let exists = FileManager.default.fileExists(atPath: root + "/" + name, isDirectory: &isFolder)
            let hasOwnTool = name.hasPrefix("deploy/helm/") || name.hasPrefix("deploy/ansible/")
            return exists && !isFolder.boolValue && !hasOwnTool
        }

        if files.count < 15 { throw TestFailure("the manifests are not at \(root)") }
        return files.sorted()
    }

    static func text(_ name: String) throws -> String {
        try String(contentsOfFile: root + "/" + name, encoding: .utf8)
    }

    static func documents(_ name: String) throws -> [JSONValue] {
        if name.hasSuffix(".json") { return [try JSONValue(parsing: text(name).utf8)] }
        return try YAMLDocument.documents(in: text(name)).map(\.value)
    }

    /// All objects of the deployments.
    static func deployed() throws -> [JSONValue] {
        try all().filter { $0.hasPrefix("deploy/k") && $0.hasSuffix(".yaml") }.flatMap { try documents($0) }
    }

    /// All containers within a value, at any depth.
    static func containers(in value: JSONValue) -> [JSONValue] {
        switch value {
        case .array(let elements): return elements.flatMap { containers(in: $0) }
        case .object(let members):
            let own = members["containers"]?.array ?? []
            return own + members.filter { $0.key != "containers" }.values.flatMap { containers(in: $0) }
        default: return []
        }
    }

    /// All Prometheus expressions in the rules and the dashboard.
    static func expressions() throws -> [String] {
        try ["deploy/monitoring/rules.yaml", "deploy/monitoring/dashboard.json"].flatMap { file in
            try documents(file).flatMap { expressions(in: $0) }
        }
    }

    private static func expressions(in value: JSONValue) -> [String] {
        switch value {
        case .array(let elements): return elements.flatMap { expressions(in: $0) }
        case .object(let members):
            return members.flatMap { key, value in
                if ["expr", "query"].contains(key), let text = value.string { return [text] }
                return expressions(in: value)
            }
        default: return []
        }
    }

    /// The containers that run Martlet.
    static func servers() throws -> [JSONValue] {
        try deployed().flatMap { containers(in: $0) }.filter { $0["command"]?.array?.first?.string == "martlet" }
    }

    /// The names of all flags, from the server's help.
    static func knownFlags() async throws -> Set<String> {
        let help = try await Shell.run([try Binaries.martlet(), "--help"])

        // Each flag has its own line. Flags without effect share lines.
        let flags = help.output.split(whereSeparator: \.isWhitespace).filter { $0.hasPrefix("--") }
            .map { String($0.dropFirst(2).prefix { $0 != "=" }) }
        if flags.count < 50 { throw TestFailure("no help: \(help.errors)") }
        return Set(flags)
    }
}
