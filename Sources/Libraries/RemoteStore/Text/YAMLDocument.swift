package import YAML

/// A document of a YAML text, with the line and column of every field. JSON texts can be read, too.
///
/// Scalars have the types that Kubernetes' tools give them: `yes` and `on` are true, `0644` is octal, `22:22` and dates
/// are strings.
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

    package private(set) var value: JSONValue
    /// The position of each field by its path (`spec.ports[0].name`). The path of the document is "".
    private let positions: [String: Position]

    /// The position of a field, or of the nearest enclosing field that the text has.
    package func position(of field: String) -> Position {
        var path = field[...]
        while true {
            if let position = positions[String(path)] { return position }
            guard let end = path.lastIndex(where: { $0 == "." || $0 == "[" }) else { break }
            path = path[..<end]
        }
        return positions[""] ?? .start
    }

    /// All documents of a text, without those that are empty.
    package static func documents(in text: String) throws(Failure) -> [YAMLDocument] {
        let nodes: [YAMLNode]
        do { nodes = try YAMLNode.documents(in: text) } catch {
            throw Failure(position: error.position, field: "", message: error.message)
        }
        var documents: [YAMLDocument] = []
        for node in nodes {
            var builder = Builder()
            let value = try builder.value(of: node, path: "")
            if case .null = value { continue }
            documents.append(YAMLDocument(value: value, positions: builder.positions))
        }
        // A JSON text is parsed as JSON, because the YAML parser changes some rare characters.
        if documents.count == 1, text.first(where: { !$0.isWhitespace }) == "{",
            let value = try? JSONValue(parsing: text.utf8)
        {
            documents[0].value = value
        }
        return documents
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

    /// Converts nodes to values and records their positions.
    private struct Builder {
        var positions: [String: Position] = [:]

        mutating func value(of node: YAMLNode, path: String) throws(Failure) -> JSONValue {
            positions[path] = node.position
            switch node.content {
            case .string(let text): return .string(text)
            case .plain(let text):
                guard let value = PlainScalar.value(of: text) else {
                    throw failure(node, path, "\(text) cannot be represented in JSON")
                }
                return value
            case .sequence(let sequence):
                var elements: [JSONValue] = []
                for (index, element) in sequence.enumerated() {
                    elements.append(try value(of: element, path: "\(path)[\(index)]"))
                }
                return .array(elements)
            case .mapping(let entries): return .object(try members(of: entries, path: path))
            }
        }

        private mutating func members(
            of entries: [YAMLNode.Entry], path: String
        ) throws(Failure) -> [String: JSONValue] {
            var members: [String: JSONValue] = [:]
            var merged: [String: JSONValue] = [:]
            for (key, node) in entries {
                guard let name = key.text else { throw failure(key, path, "a key must be a plain text") }
                if case .plain("<<") = key.content {
                    for source in node.elements ?? [node] {
                        guard let entries = source.entries else { throw failure(node, path, "<< takes a mapping") }
                        merged.merge(try self.members(of: entries, path: path)) { first, _ in first }
                    }
                    continue
                }
                let field = path.isEmpty ? name : "\(path).\(name)"
                if members[name] != nil { throw failure(key, field, "is given twice") }
                members[name] = try value(of: node, path: field)
                positions[field] = key.position
            }
            return members.merging(merged) { own, _ in own }
        }

        private func failure(_ node: YAMLNode, _ path: String, _ message: String) -> Failure {
            Failure(position: node.position, field: path, message: message)
        }
    }
}

/// The value of an unquoted scalar.
enum PlainScalar {
    private static let truths: Set<String> = ["true", "True", "TRUE", "yes", "Yes", "YES", "on", "On", "ON"]
    private static let falsehoods: Set<String> = ["false", "False", "FALSE", "no", "No", "NO", "off", "Off", "OFF"]
    private static let nulls: Set<String> = ["", "~", "null", "Null", "NULL"]
    private static let outsideJSON: Set<String> = [".inf", ".Inf", ".INF", ".nan", ".NaN", ".NAN"]

    /// Returns nil for infinities, which JSON cannot represent.
    static func value(of text: String) -> JSONValue? {
        if nulls.contains(text) { return .null }
        if truths.contains(text) { return .bool(true) }
        if falsehoods.contains(text) { return .bool(false) }
        guard let first = text.utf8.first, isNumberStart(first) else { return .string(text) }
        if outsideJSON.contains(String(text.drop { $0 == "+" || $0 == "-" })) { return nil }
        if let integer = integer(text) { return .integer(integer) }
        if isDecimal(text), let number = Double(text.replacing("_", with: "")), number.isFinite {
            return .number(number)
        }
        return .string(text)
    }

    private static func isNumberStart(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "+"), UInt8(ascii: "."): true
        default: false
        }
    }

    private static func integer(_ text: String) -> Int64? {
        var digits = text[...]
        let sign = digits.first == "-" ? "-" : ""
        if let first = digits.first, "+-".contains(first) { digits = digits.dropFirst() }
        guard let first = digits.first, first.isASCII, first.isNumber else { return nil }
        let clean = digits.filter { $0 != "_" }
        for (prefix, radix) in [("0x", 16), ("0o", 8), ("0b", 2)] where clean.hasPrefix(prefix) {
            let rest = clean.dropFirst(2)
            return rest.first.map { $0.isHexDigit } == true ? Int64(sign + rest, radix: radix) : nil
        }
        guard clean.allSatisfy({ $0.isASCII && $0.isNumber }) else { return nil }
        if clean.count > 1, clean.first == "0" { return Int64(sign + clean, radix: 8) }
        return Int64(sign + clean)
    }

    /// True for digits with a point or an exponent. `Double` alone would also accept `0x1p3`.
    private static func isDecimal(_ text: String) -> Bool {
        text.contains { $0.isASCII && $0.isNumber }
            && text.utf8.allSatisfy {
                switch $0 {
                case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "e"), UInt8(ascii: "E"),
                    UInt8(ascii: "+"), UInt8(ascii: "-"), UInt8(ascii: "_"):
                    true
                default: false
                }
            }
    }
}
