import FoundationEssentials
import Glibc
import MartletPrimitives
import MartletYAML

/// Kubernetes objects from YAML or JSON, read as kubectl reads them. ``ObjectStore/apply(_:options:onEvent:)`` stores
/// them.
///
/// Each initializer checks the metadata of all objects, and throws one error with a line for each problem. An input
/// without any object is an error too.
public struct Manifests: Sendable {
    /// The extensions of manifest files in directories.
    static let extensions: Set<String> = ["yaml", "yml", "json"]
    private static let kustomizationNames = ["kustomization.yaml", "kustomization.yml", "Kustomization"]
    private static let fileBytesMax = 256 << 20

    private(set) var entries: [ManifestObject] = []
    /// A line for each key that a mapping has twice, and for each file or subdirectory that is unexpectedly not read.
    package private(set) var warnings: [String] = []
    private var problems: [String] = []
    /// The last line of each error, if the input contains a kustomization.
    private var kustomizeAdvice: String?

    /// The objects, in the order of the input.
    public var objects: [Unstructured] { entries.map(\.object) }

    /// Reads files, and the `.yaml`, `.yml` and `.json` files of directories and their subdirectories.
    public init(paths: [String]) throws(ManifestError) { try self.init(paths: paths, standardInput: nil) }

    /// Reads a text with any number of documents. `name` stands for the text in messages.
    public init(text: String, name: String = "manifest") throws(ManifestError) {
        add(Array(text.utf8), file: name)
        try check(source: name)
    }

    /// Takes objects that a program has built. Messages call them `object 1`, `object 2` and so on.
    public init(objects: [Unstructured]) throws(ManifestError) {
        for (index, object) in objects.enumerated() { add(object.fields.bytes, file: "object \(index + 1)") }
        try check(source: "the list")
    }

    /// - Parameter standardInput: provides the content of the path `-`.
    package init(paths: [String], standardInput: (() -> [UInt8])?) throws(ManifestError) {
        for path in paths {
            if path == "-", let standardInput {
                add(standardInput(), file: "standard input")
            } else {
                for file in try files(path) { add(try Self.contents(file), file: file) }
            }
        }
        try check(source: paths.isEmpty ? "an empty list of paths" : paths.joined(separator: ", "))
    }

    /// The error for problems with these manifests.
    func error(_ code: ManifestError.Code, _ problems: [String]) -> ManifestError {
        ManifestError(code, problems + [kustomizeAdvice].compactMap { $0 })
    }

    private mutating func noteKustomization(_ file: String) {
        guard kustomizeAdvice == nil, let name = file.split(atByte: "/").last,
            Self.kustomizationNames.contains(String(name))
        else { return }

        kustomizeAdvice =
            "\(file): kustomizations are not built here. Pipe `kubectl kustomize DIRECTORY` into martletctl, with -f -"
    }

    private func check(source: String) throws(ManifestError) {
        guard problems.isEmpty else { throw error(.invalid, problems) }
        guard !entries.isEmpty else { throw error(.invalid, ["there is no object in \(source)"]) }
    }

    private mutating func add(_ bytes: [UInt8], file: String) {
        guard bytes.count <= Self.fileBytesMax else {
            return problems.append("\(file): is longer than \(Self.fileBytesMax >> 20) MiB")
        }

        func line(_ failure: YAMLDocument.Failure) -> String {
            "\(file):\(failure.position.line): \(failure.field.isEmpty ? "" : failure.field + ": ")\(failure.message)"
        }

        var text: String
        do { text = try YAMLNode.text(decoding: bytes) } catch {
            return problems.append("\(file):\(error.position.line): \(error.message)")
        }
        // kubectl adds a missing final line feed, so a block scalar at the end of the file ends with one.
        if text.utf8.last != 0x0a { text += "\n" }

        let documents: [YAMLDocument]
        do { documents = try YAMLDocument.documents(in: text) } catch { return problems.append(line(error)) }

        for document in documents {
            if let failure = document.missingSeparator {
                problems.append(line(failure))
                continue
            }

            warnings += document.repeatedKeys.map(line)
            guard let fields = Self.withWholeNumbers(document.value).object else {
                problems.append("\(file):\(document.position(of: "").line): a document must be an object")
                continue
            }

            for (path, object) in Self.items(of: Unstructured(fields: fields)) {
                let entry = ManifestObject(
                    file: file, document: document, path: path, object: Self.withoutBlanks(object))
                problems += ObjectRules.problems(of: entry)
                entries.append(entry)
            }
        }
    }

    /// The object itself, or the items of a list. The items of a `ConfigMapList` need not name their kind.
    private static func items(of object: Unstructured) -> [(path: String, object: Unstructured)] {
        guard object.kind.hasSuffix("List"), let items = object["items"]?.array else { return [("", object)] }
        return items.enumerated().map { index, value in
            var item = Unstructured(fields: value.object ?? [:])
            if item.kind.isEmpty, item.apiVersion.isEmpty {
                item.apiVersion = object.apiVersion
                item.kind = String(object.kind.dropLast("List".count))
            }
            return ("items[\(index)]", item)
        }
    }

    /// Removes an empty namespace, uid or resource version. Templates leave these fields empty, and Kubernetes treats
    /// them as missing.
    private static func withoutBlanks(_ object: Unstructured) -> Unstructured {
        guard var metadata = object["metadata"]?.object else { return object }

        for field in ["namespace", "uid", "resourceVersion"] {
            if let value = metadata[field], value == .null || value == .string("") {
                metadata.removeValue(forKey: field)
            }
        }

        var object = object
        object["metadata"] = .object(metadata)
        return object
    }

    /// Converts numbers such as `1.0` and `1e3` to integers, as kubectl does.
    private static func withWholeNumbers(_ value: JSONValue) -> JSONValue {
        switch value {
        case .number(let number): Int64(exactly: number).map { .integer($0) } ?? value
        case .array(let elements): .array(elements.map(withWholeNumbers))
        case .object(let members): .object(members.mapValues(withWholeNumbers))
        default: value
        }
    }

    /// The path itself if it is a file, or else the manifest files below it, sorted by name.
    private mutating func files(_ path: String) throws(ManifestError) -> [String] {
        var isDirectory = false
        guard FileManager.default.fileExists(atPath: path, isDirectory: &isDirectory) else {
            throw .unreadable("\(path): no such file or directory")
        }
        guard isDirectory else {
            noteKustomization(path)
            return [path]
        }

        // The listing follows no symlink, not even the path itself.
        let directory = URL(fileURLWithPath: path).resolvingSymlinksInPath().path
        guard let names = try? FileManager.default.subpathsOfDirectory(atPath: directory) else {
            throw .unreadable("\(path): cannot be read")
        }

        var files: [String] = []
        for name in names.sorted() {
            let file = path.hasSuffix("/") ? path + name : "\(path)/\(name)"
            noteKustomization(file)

            let fileExtension = URL(fileURLWithPath: name).pathExtension
            if Self.extensions.contains(fileExtension) {
                files.append(file)
            } else if Self.extensions.contains(fileExtension.lowercased()) {
                warnings.append("\(file): is not read, because its extension is not in lower case")
            } else if !name.hasPrefix("."), (try? FileManager.default.destinationOfSymbolicLink(atPath: file)) != nil,
                FileManager.default.fileExists(atPath: file, isDirectory: &isDirectory), isDirectory
            {
                warnings.append("\(file): is a symlink to a directory, and is not read")
            }
        }

        if files.isEmpty { throw error(.unreadable, ["\(path): no .yaml, .yml or .json file in the directory"]) }
        return files
    }

    /// Stops reading soon after the limit, because a pipe or a device has no size and may have no end.
    private static func contents(_ path: String) throws(ManifestError) -> [UInt8] {
        guard let file = fopen(path, "r") else { throw .unreadable("\(path): cannot be read") }
        defer { fclose(file) }

        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 65536)
        while bytes.count <= fileBytesMax, case let count = Int(fread(&chunk, 1, 65536, file)), count > 0 {
            bytes += chunk[..<count]
        }

        guard ferror(file) == 0 else { throw .unreadable("\(path): cannot be read") }
        return bytes
    }
}

/// An object of a manifest, with its position in the file.
struct ManifestObject: Sendable {
    let file: String
    let document: YAMLDocument
    /// The path of the object in its document: empty, or `items[2]` in a list.
    let path: String
    let object: Unstructured

    /// Describes an invalid field and its position in one line.
    func problem(_ field: String, _ message: String) -> String {
        let separator = path.isEmpty || field.isEmpty ? "" : "."
        let full = path + separator + field
        return "\(file):\(document.position(of: full).line): \(full.isEmpty ? "" : full + ": ")\(message)"
    }
}
