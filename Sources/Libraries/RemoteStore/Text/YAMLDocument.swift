package import MartletYAML

/// A document of a YAML text, or a value of a JSON text, with the line and column of every field.
///
/// Scalars, keys and merges follow `YAMLNode`, which reads them as kubectl does.
package struct YAMLDocument: Sendable {
    package typealias Position = YAMLNode.Position

    /// The reason why a text is not valid YAML, or has no JSON form.
    package struct Failure: Error, Sendable, Hashable, CustomStringConvertible {
        package let position: Position
        /// The field with the error, such as `spec.ports[0]`; empty for the document.
        package let field: String
        package let message: String

        package var description: String {
            "line \(position.line), column \(position.column): \(field.isEmpty ? "" : field + ": ")\(message)"
        }
    }

    /// The position of a value, and the positions of its children by their path component: `.name` or `[0]`.
    private struct PositionTree {
        var position: Position
        var parts: [String: PositionTree] = [:]
    }

    package private(set) var value: JSONValue
    /// The keys that a mapping has twice. The later value counts.
    package let repeatedKeys: [Failure]
    /// Set if the document, or an item of a list, has the fields of two objects.
    private(set) var missingSeparator: Failure?
    private let positions: PositionTree
    /// The number of lines before the part of the text that `positions` describes.
    private var linesBefore = 0

    /// The position of a field such as `spec.ports[0].name`, or of the nearest enclosing field that the text has.
    package func position(of field: String) -> Position {
        var positions = self.positions
        var rest = Array(("." + field).utf8)[...]

        // A name can contain dots, so every possible end of the next path component is tried, the longest first.
        search: while !rest.isEmpty {
            for end in (rest.startIndex + 1...min(rest.endIndex, rest.startIndex + FieldPath.stepBytesMax)).reversed() {
                guard end == rest.endIndex || ".[".utf8.contains(rest[end]),
                    let part = positions.parts[String(decoding: rest[..<end], as: UTF8.self)]
                else { continue }
                positions = part
                rest = rest[end...]
                continue search
            }
            break
        }

        return Position(line: positions.position.line + linesBefore, column: positions.position.column)
    }

    /// All documents of a text, without those that are empty. JSON objects at its beginning are read as JSON, which has
    /// escapes that YAML lacks, and need no separator.
    package static func documents(in text: String) throws(Failure) -> [YAMLDocument] {
        var documents: [YAMLDocument] = []
        var rest = Array(text.utf8)[...]
        try checkSize(ofJSON: rest)

        var lines = 0
        while let object = firstObject(in: rest)?.text,
            let value = try? JSONValue(parsing: object, allowsRepeats: true)
        {
            lines += rest[..<object.startIndex].count { $0 == 0x0a }

            // The JSON parser provides the value. The YAML parser adds positions and warnings, if it can read the text.
            let blank = YAMLDocument(value: .null, repeatedKeys: [], positions: PositionTree(position: .start))
            var document = (try? yaml(String(decoding: object, as: UTF8.self), linesBefore: lines))?.first ?? blank
            document.value = value
            document.linesBefore = lines
            documents.append(document)

            lines += object.count { $0 == 0x0a }
            rest = rest[object.endIndex...]
        }

        if rest.allSatisfy(isBlank) { return documents }
        return documents + (try yaml(String(decoding: rest, as: UTF8.self), linesBefore: lines))
    }

    /// The one document of a text.
    package static func single(_ text: String) throws(Failure) -> YAMLDocument {
        let documents = try documents(in: text)
        guard let first = documents.first, documents.count == 1 else {
            throw Failure(
                position: .start, field: "",
                message: "one document is expected, there are \(documents.count)")
        }
        return first
    }

    private static func isBlank(_ byte: UInt8) -> Bool { " \t\r\n".utf8.contains(byte) }

    /// Applies YAML's limit of nodes to the JSON objects at the beginning of a text, before any of them takes memory.
    private static func checkSize(ofJSON text: ArraySlice<UInt8>) throws(Failure) {
        var rest = text
        var nodes = 0
        while let object = firstObject(in: rest) {
            nodes += object.nodes
            if nodes > YAMLNode.textNodesMax {
                throw Failure(position: .start, field: "", message: YAMLNode.tooManyNodes)
            }
            rest = rest[object.text.endIndex...]
        }
    }

    /// The text from a brace at the beginning to the brace that closes it, and about how many nodes it has.
    private static func firstObject(in text: ArraySlice<UInt8>) -> (text: ArraySlice<UInt8>, nodes: Int)? {
        let text = text.drop(while: isBlank)
        guard text.first == UInt8(ascii: "{") else { return nil }

        var depth = 0
        var nodes = 0
        var isQuoted = false
        var index = text.startIndex
        while index < text.endIndex {
            switch text[index] {
            case UInt8(ascii: "\""): isQuoted.toggle()
            case UInt8(ascii: "\\"): index += 1
            case UInt8(ascii: "{") where !isQuoted:
                depth += 1
                nodes += 1
            case UInt8(ascii: "["), UInt8(ascii: ","), UInt8(ascii: ":"):
                if !isQuoted { nodes += 1 }
            case UInt8(ascii: "}") where !isQuoted: depth -= 1
            default: break
            }
            if depth == 0 { return (text[...index], nodes) }
            index += 1
        }
        return nil
    }

    private static func yaml(_ text: String, linesBefore: Int) throws(Failure) -> [YAMLDocument] {
        let nodes: [YAMLNode]
        do { nodes = try YAMLNode.documents(in: text) } catch {
            throw Builder(linesBefore: linesBefore).failure(error.position, error.message)
        }

        var documents: [YAMLDocument] = []
        for node in nodes where !node.isNull {
            var builder = Builder(linesBefore: linesBefore)
            let (value, positions) = try builder.read(node)
            documents.append(
                YAMLDocument(
                    value: value, repeatedKeys: builder.repeatedKeys, missingSeparator: builder.missingSeparator,
                    positions: positions, linesBefore: linesBefore))
        }
        return documents
    }

    /// Converts nodes to values and records their positions.
    private struct Builder {
        private static let repeatedKeysMax = 20

        let linesBefore: Int
        var repeatedKeys: [Failure] = []
        var missingSeparator: Failure?
        /// The path of the current node.
        var steps: [String] = []

        mutating func read(_ node: YAMLNode) throws(Failure) -> (value: JSONValue, positions: PositionTree) {
            var positions = PositionTree(position: node.position)
            if let scalar = node.scalar { return (try value(of: scalar, node), positions) }
            if let nodes = node.elements {
                var elements: [JSONValue] = []
                for (index, element) in nodes.enumerated() {
                    elements.append(try read(element, "[\(index)]", at: element.position, into: &positions))
                }
                return (.array(elements), positions)
            }

            let entries: [YAMLNode.Member]
            do { entries = try node.members() ?? [] } catch { throw failure(error.position, error.message) }
            noteSecondObject(in: entries)

            var members: [(name: String, value: JSONValue)] = []
            for entry in entries {
                let step = "." + FieldPath.clipped(entry.name)
                if !entry.replaced.isEmpty, repeatedKeys.count < Self.repeatedKeysMax {
                    steps.append(step)
                    repeatedKeys.append(failure(entry.key.position, "is given twice; the later value counts"))
                    steps.removeLast()
                }
                members.append((entry.name, try read(entry.value, step, at: entry.key.position, into: &positions)))
            }
            return (.object(Dictionary(members: members)), positions)
        }

        /// Detects two objects that have merged into one mapping because the separator between them is missing.
        private mutating func noteSecondObject(in entries: [YAMLNode.Member]) {
            let isObjectRoot = steps.isEmpty || steps.count == 2 && steps[0] == ".items"
            guard isObjectRoot, missingSeparator == nil else { return }
            guard let kind = entries.first(where: { $0.name == "kind" }), !kind.replaced.isEmpty else { return }

            let hasSecondObject =
                kind.replaced.contains(where: { $0.scalar != kind.value.scalar })
                || entries.contains(where: { $0.name == "metadata" && !$0.replaced.isEmpty })
            guard hasSecondObject else { return }

            let separator = steps.isEmpty ? "a line with ---" : "a dash"
            missingSeparator = failure(
                kind.key.position, "kind is given twice: \(separator) is missing between two objects")
        }

        private mutating func read(
            _ node: YAMLNode, _ step: String, at position: Position, into parent: inout PositionTree
        ) throws(Failure) -> JSONValue {
            steps.append(step)
            defer { steps.removeLast() }

            let part = try read(node)
            parent.parts[step] = PositionTree(position: position, parts: part.positions.parts)
            return part.value
        }

        private func value(of scalar: YAMLScalar, _ node: YAMLNode) throws(Failure) -> JSONValue {
            switch scalar {
            case .null: return .null
            case .bool(let value): return .bool(value)
            case .string(let text): return .string(text)
            case .integer(let value): return Int64(exactly: value).map { .integer($0) } ?? .number(Double(value))
            case .float(let value):
                if value.isFinite { return .number(value) }
                // The message omits the text, which can be a password.
                throw failure(node.position, "infinity and NaN cannot be represented in JSON: put a string in quotes")
            }
        }

        func failure(_ position: Position, _ message: String) -> Failure {
            let path = steps.joined().utf8
            return Failure(
                position: Position(line: position.line + linesBefore, column: position.column),
                field: String(decoding: path.dropFirst(path.first == UInt8(ascii: ".") ? 1 : 0), as: UTF8.self),
                message: message)
        }
    }
}

/// The paths of fields in messages, such as `spec.ports[0].name`.
package enum FieldPath {
    /// Longer names are cut, or a long name with many fields below it would cost quadratic time. The longest name of a
    /// label has 317 bytes.
    private static let nameBytesMax = 320
    fileprivate static let stepBytesMax = nameBytesMax + 8

    /// The path of the member with this key.
    package static func member(_ path: String, _ key: String) -> String {
        (path.isEmpty ? "" : path + ".") + clipped(MemberKey.name(key))
    }

    fileprivate static func clipped(_ name: String) -> String {
        name.utf8.count <= nameBytesMax ? name : String(decoding: name.utf8.prefix(nameBytesMax), as: UTF8.self) + "..."
    }
}
