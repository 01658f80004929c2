import FoundationEssentials
import Glibc
package import RemoteStore
import YAML

/// An object of a manifest, with its position in the file.
package struct ManifestObject: Sendable {
    package let file: String
    package let document: YAMLDocument
    /// The path of the object in its document: empty, or `items[2]` in a list.
    package let path: String
    package var object: Unstructured

    /// Describes an invalid field and its position in one line.
    package func problem(_ field: String, _ message: String) -> String {
        let full = path.isEmpty ? field : field.isEmpty ? path : "\(path).\(field)"
        return "\(file):\(document.position(of: full).line): \(full.isEmpty ? "" : full + ": ")\(message)"
    }
}

/// Reads manifests with any number of documents from files, folders and standard input.
package enum Manifests {
    /// The extensions of manifest files in folders.
    private static let extensions: Set<String> = ["yaml", "yml", "json"]
    private static let fileBytesMax = 64 << 20

    /// Reads and checks all objects. Throws one error with a line for each problem in any file.
    package static func read(
        _ paths: [String], standardInput: () -> [UInt8]
    ) throws(CommandError) -> [ManifestObject] {
        guard !paths.isEmpty else { throw .badArguments("name the manifests with -f FILE, -f FOLDER or -f -") }
        var problems: [String] = []
        var objects: [ManifestObject] = []
        for path in paths {
            for (name, bytes) in try files(path, standardInput) {
                let (found, wrong) = parse(bytes, file: name)
                objects += found
                problems += wrong
            }
        }
        guard problems.isEmpty else { throw .invalidInput(problems.joined(separator: "\n")) }
        guard !objects.isEmpty else { throw .invalidInput("there is no object in \(paths.joined(separator: ", "))") }
        return objects
    }

    /// The objects of one file, and a line for each problem. Warns of keys that are given twice.
    package static func parse(_ bytes: [UInt8], file: String) -> (objects: [ManifestObject], problems: [String]) {
        guard bytes.count <= fileBytesMax else { return ([], ["\(file): is longer than \(fileBytesMax >> 20) MiB"]) }
        func line(_ failure: YAMLDocument.Failure) -> String {
            "\(file):\(failure.position.line): \(failure.field.isEmpty ? "" : failure.field + ": ")\(failure.message)"
        }
        var text: String
        do { text = try YAMLNode.text(decoding: bytes) } catch {
            return ([], ["\(file):\(error.position.line): \(error.message)"])
        }
        // kubectl ends the last line, so a block of text there keeps its line feed.
        if text.utf8.last != 0x0a { text += "\n" }
        let documents: [YAMLDocument]
        do { documents = try YAMLDocument.documents(in: text) } catch { return ([], [line(error)]) }
        var objects: [ManifestObject] = []
        var problems: [String] = []
        for document in documents {
            for key in document.repeatedKeys { Output.error("Warning: " + line(key)) }
            guard let fields = withWholeNumbers(document.value).object else {
                problems.append("\(file):\(document.position(of: "").line): a document must be an object")
                continue
            }
            for (path, object) in items(of: Unstructured(fields: fields)) {
                let found = ManifestObject(file: file, document: document, path: path, object: withoutBlanks(object))
                problems += ObjectRules.problems(of: found)
                objects.append(found)
            }
        }
        return (objects, problems)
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

    /// Templates leave fields empty, which to Kubernetes is the same as missing.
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

    /// kubectl sends `1.0` and `1e3` as whole numbers.
    private static func withWholeNumbers(_ value: JSONValue) -> JSONValue {
        switch value {
        case .number(let number): Int64(exactly: number).map { .integer($0) } ?? value
        case .array(let elements): .array(elements.map(withWholeNumbers))
        case .object(let members): .object(members.mapValues(withWholeNumbers))
        default: value
        }
    }

    private static func files(
        _ path: String, _ standardInput: () -> [UInt8]
    ) throws(CommandError) -> [(name: String, bytes: [UInt8])] {
        if path == "-" { return [("standard input", standardInput())] }
        var isFolder = false
        guard FileManager.default.fileExists(atPath: path, isDirectory: &isFolder) else {
            throw CommandError(.io, "\(path): no such file or folder")
        }
        guard isFolder else { return [(path, try contents(path))] }
        var result: [(name: String, bytes: [UInt8])] = []
        guard let names = try? FileManager.default.subpathsOfDirectory(atPath: path) else {
            throw CommandError(.io, "\(path): cannot be read")
        }
        for name in names.sorted() where extensions.contains(URL(fileURLWithPath: name).pathExtension) {
            let file = path.hasSuffix("/") ? path + name : "\(path)/\(name)"
            result.append((file, try contents(file)))
        }
        if result.isEmpty { throw CommandError(.io, "\(path): no .yaml, .yml or .json file in the folder") }
        return result
    }

    /// Stops reading soon after the limit, because a pipe or a device has no size and may have no end.
    private static func contents(_ path: String) throws(CommandError) -> [UInt8] {
        guard let file = fopen(path, "r") else { throw CommandError(.io, "\(path): cannot be read") }
        defer { fclose(file) }
        var (bytes, chunk) = ([UInt8](), [UInt8](repeating: 0, count: 65536))
        while bytes.count <= fileBytesMax, case let count = Int(fread(&chunk, 1, 65536, file)), count > 0 {
            bytes += chunk[..<count]
        }
        guard ferror(file) == 0 else { throw CommandError(.io, "\(path): cannot be read") }
        return bytes
    }
}

/// The rules for metadata. Source: Kubernetes' API.
package enum ObjectRules {
    private static let nameBytesMax = 253
    private static let labelBytesMax = 63

    package static func problems(of manifest: ManifestObject) -> [String] {
        let object = manifest.object
        var problems: [String] = []
        func wrong(_ field: String, _ message: String) { problems.append(manifest.problem(field, message)) }

        for field in ["apiVersion", "kind"] {
            if (object[field]?.string ?? "").isEmpty { wrong(field, "must be given, as a text") }
        }
        if object.apiVersion.split(separator: "/", omittingEmptySubsequences: false).count > 2 {
            wrong("apiVersion", "is VERSION or GROUP/VERSION")
        }
        // Both become part of the key.
        for (field, text, marks) in [("apiVersion", object.apiVersion, "-./"), ("kind", object.kind, "-")] {
            if text.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || marks.contains($0)) }) { continue }
            wrong(field, "\"\(text)\" may have only ASCII letters, digits and \(marks)")
        }
        guard let metadata = object["metadata"]?.object else {
            wrong("metadata", "must be given, with the object's name")
            return problems
        }
        let isRBAC = Resource.group(ofAPIVersion: object.apiVersion) == "rbac.authorization.k8s.io"
        if let reason = reasonAgainst(name: metadata["name"], isFreeText: isRBAC) { wrong("metadata.name", reason) }
        if let namespace = metadata["namespace"], let reason = reasonAgainst(name: namespace) {
            wrong("metadata.namespace", reason)
        }
        for (field, isLabel) in [("labels", true), ("annotations", false)] {
            guard let value = metadata[field], value != .null else { continue }
            guard let entries = value.object else {
                wrong("metadata.\(field)", "must be a mapping of texts")
                continue
            }
            for (key, value) in entries.sortedMembers where value != .null {
                guard let text = value.string else {
                    wrong("metadata.\(field).\(key)", "must be a text: put it in quotes")
                    continue
                }
                if isLabel, !isLabelValue(text) {
                    wrong("metadata.\(field).\(key)", "\"\(text)\" is no label value (letters, digits, - _ . up to 63)")
                }
            }
        }
        if let version = metadata["resourceVersion"], ResourceVersion(version.string ?? "") == nil {
            wrong("metadata.resourceVersion", "must be a whole number in quotes")
        }
        return problems
    }

    private static func reasonAgainst(name: JSONValue?, isFreeText: Bool = false) -> String? {
        guard let name, name != .null else { return "must be given" }
        guard let text = name.string else { return "must be a text: put it in quotes" }
        if text.isEmpty { return "must not be empty" }
        if text.utf8.count > nameBytesMax { return "is longer than \(nameBytesMax) bytes" }
        // Only characters that cannot be part of a key are rejected. RBAC names may also have blanks and accents.
        let isGood = text.utf8.allSatisfy { byte in
            let isPrintable = byte > 0x20 && byte < 0x7f || isFreeText && (byte == 0x20 || byte > 0x7f)
            return isPrintable && byte != UInt8(ascii: "/") && byte != UInt8(ascii: "%")
        }
        return isGood && text != "." && text != ".." ? nil : "\"\(text)\" cannot be part of a key"
    }

    private static func isLabelValue(_ text: String) -> Bool {
        if text.isEmpty { return true }
        let isInner = text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) }
        guard let first = text.first, let last = text.last else { return true }
        return text.utf8.count <= labelBytesMax && isInner && !"-_.".contains(first) && !"-_.".contains(last)
    }
}
