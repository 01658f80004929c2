import Foundation
import MartletRepository

/// A Swift file of this repository, for the tests of rules that the compiler cannot enforce.
struct SourceFile {
    /// The path from the root of the repository.
    let path: String
    let text: String

    /// Returns the Swift files in a directory and its subdirectories.
    static func all(in directory: String) throws -> [SourceFile] {
        let names = try FileManager.default.subpathsOfDirectory(atPath: Repository.path(directory))

        return try names.filter { $0.hasSuffix(".swift") }.map { name in
            let path = "\(directory)/\(name)"
            return SourceFile(path: path, text: try Repository.text(of: path))
        }
    }

    /// The lines, each up to its first comment or string.
    var code: [Substring] {
        text.utf8.split(separator: UInt8(ascii: "\n")).map { line in
            Substring(line.prefix { $0 != UInt8(ascii: "\"") && $0 != UInt8(ascii: "/") })
        }
    }

    /// The names of the imported modules. The formatter keeps all imports before the first declaration.
    var imports: [String] {
        var modules: [String] = []
        for line in text.utf8.split(separator: UInt8(ascii: "\n"), maxSplits: 200).map(Substring.init) {
            guard !line.hasPrefix("//"), !line.hasPrefix("#") else { continue }

            let words = line.split(separator: " ")
            guard words.prefix(3).contains("import"), let name = words.last else { break }
            modules.append(String(name.prefix { $0 != "." }))
        }
        return modules
    }
}
