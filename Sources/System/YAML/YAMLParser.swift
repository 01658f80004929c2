import CMartletLibYAML
import MartletPrimitives

/// Builds nodes from libyaml's events. libyaml's own documents cannot tell `!!str 5` from `5`, and allow cycles.
final class YAMLParser {
    /// The limits count aliases as expanded, so that a small text cannot exhaust a reader's memory or stack.
    private static let nodesMax = 500_000
    /// The level of the items of a Kubernetes List. `nodesMax` applies to each of them, so a List can be long.
    private static let itemLevel = 3
    private static let levelsMax = 512
    private static let repeatedBytesMax = 16 << 20
    private static let tooManyFields = "the document has too many fields"
    private static let standardTagPrefix = "tag:yaml.org,2002:"

    /// A node with its expanded size.
    private struct Tree {
        var root: YAMLNode
        var nodes = 1
        var levels = 1
        /// The length of all scalars.
        var bytes = 0
    }

    // The parser and its input are allocated manually, because libyaml keeps pointers to both.
    private let parser = UnsafeMutablePointer<yaml_parser_t>.allocate(capacity: 1)
    private let input: UnsafeMutableBufferPointer<UInt8>
    private var anchors: [String: Tree] = [:]
    /// The total size of the nodes that aliases have repeated, in all documents so far.
    private var repeated = (nodes: 0, bytes: 0)
    /// The nodes that collections contain, in all documents so far.
    private var childCount = 0

    init(_ text: String) {
        let bytes = YAMLNode.bytesWithoutMarks(text)
        input = .allocate(capacity: bytes.count + 1)
        let count = input.initialize(fromContentsOf: bytes)
        precondition(yaml_parser_initialize(parser) == 1, "out of memory")
        yaml_parser_set_input_string(parser, input.baseAddress, count)
    }

    deinit {
        yaml_parser_delete(parser)
        parser.deallocate()
        input.deallocate()
    }

    func documents() throws(YAMLNode.SyntaxError) -> [YAMLNode] {
        var documents: [YAMLNode] = []
        while let tree = try next(level: 1) {
            documents.append(tree.root)
            anchors = [:]
        }
        return documents
    }

    /// Reads the next node. Returns nil at the end of a collection or of the text.
    private func next(level: Int) throws(YAMLNode.SyntaxError) -> Tree? {
        var event = yaml_event_t()
        guard yaml_parser_parse(parser, &event) == 1 else {
            let problem = parser.pointee.problem.map { String(cString: $0) } ?? "not YAML"
            throw .init(position: problemPosition, message: problem)
        }
        defer { yaml_event_delete(&event) }

        let position = Self.position(event.start_mark)
        switch event.type {
        case YAML_STREAM_START_EVENT, YAML_DOCUMENT_START_EVENT, YAML_DOCUMENT_END_EVENT:
            return try next(level: level)
        case YAML_ALIAS_EVENT:
            guard let tree = anchors[String(cString: event.data.alias.anchor)] else {
                throw .init(position: position, message: "the alias refers to no anchor")
            }
            try countRepetition(of: tree, at: position)
            return tree
        case YAML_SCALAR_EVENT:
            let scalar = event.data.scalar
            let text = String(decoding: UnsafeBufferPointer(start: scalar.value, count: scalar.length), as: UTF8.self)
            var content: YAMLNode.Content = scalar.style == YAML_PLAIN_SCALAR_STYLE ? .plain(text) : .string(text)
            if let tag = scalar.tag { content = try Self.content(of: text, tag: String(cString: tag), at: position) }
            let node = YAMLNode(content: content, position: position)
            return remember(Tree(root: node, bytes: scalar.length), as: scalar.anchor)
        case YAML_SEQUENCE_START_EVENT:
            let tree = try collection(at: position, level: level) { .sequence($0) }
            return remember(tree, as: event.data.sequence_start.anchor)
        case YAML_MAPPING_START_EVENT:
            let tree = try collection(at: position, level: level) { children in
                .mapping(stride(from: 0, to: children.count, by: 2).map { (children[$0], children[$0 + 1]) })
            }
            return remember(tree, as: event.data.mapping_start.anchor)
        default:
            return nil
        }
    }

    /// Reads the children of a sequence or mapping.
    private func collection(
        at position: YAMLNode.Position, level: Int, _ content: ([YAMLNode]) -> YAMLNode.Content
    ) throws(YAMLNode.SyntaxError) -> Tree {
        var children: [YAMLNode] = []
        var nodes = 1
        var bytes = 0
        var levelsBelow = 0
        while true {
            if level + levelsBelow > Self.levelsMax {
                throw .init(position: position, message: "nested deeper than \(Self.levelsMax)")
            }
            if nodes > Self.nodesMax, level >= Self.itemLevel {
                throw .init(position: position, message: Self.tooManyFields)
            }

            guard let child = try next(level: level + 1) else { break }
            childCount += 1
            if childCount > YAMLNode.textNodesMax {
                throw .init(position: child.root.position, message: YAMLNode.tooManyNodes)
            }

            children.append(child.root)
            nodes += child.nodes
            bytes += child.bytes
            levelsBelow = max(levelsBelow, child.levels)
        }

        let node = YAMLNode(content: content(children), position: position)
        return Tree(root: node, nodes: nodes, levels: levelsBelow + 1, bytes: bytes)
    }

    private func countRepetition(of tree: Tree, at position: YAMLNode.Position) throws(YAMLNode.SyntaxError) {
        repeated.nodes += tree.nodes
        repeated.bytes += tree.bytes

        if repeated.nodes > Self.nodesMax { throw .init(position: position, message: Self.tooManyFields) }
        if repeated.bytes > Self.repeatedBytesMax {
            throw .init(position: position, message: "aliases repeat more than \(Self.repeatedBytesMax >> 20) MiB")
        }
    }

    /// Interprets a scalar that has a tag. The tag overrides the quotes. As in go-yaml, a tag that names no type of
    /// JSON makes a string.
    private static func content(
        of text: String, tag: String, at position: YAMLNode.Position
    ) throws(YAMLNode.SyntaxError) -> YAMLNode.Content {
        let type = tag.hasPrefix(standardTagPrefix) ? String(tag.dropFirst(standardTagPrefix.count)) : ""
        switch (type, YAMLScalar(plain: text)) {
        case ("null", .null), ("bool", .bool), ("int", .integer), ("float", .float), ("float", .integer):
            return .plain(text)
        case ("null", _), ("bool", _), ("int", _), ("float", _):
            // The message omits the text, which can be a password.
            throw .init(position: position, message: "the value does not fit its tag !!\(type)")
        case ("merge", .string("<<")):
            return .plain(text)
        case ("binary", _):
            let digits = text.utf8.filter { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") }
            guard let bytes = Base64.standard.decode(digits) else {
                throw .init(position: position, message: "the value of !!binary is not Base64")
            }
            return .string(String(decoding: bytes, as: UTF8.self))
        default:
            return .string(text)
        }
    }

    /// The position of libyaml's error. For a character that YAML forbids, libyaml has only an offset.
    private var problemPosition: YAMLNode.Position {
        guard parser.pointee.error == YAML_READER_ERROR else { return Self.position(parser.pointee.problem_mark) }
        let before = input.prefix(parser.pointee.problem_offset)
        let lineStart = before.lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? 0
        return .init(line: before.count(where: { $0 == UInt8(ascii: "\n") }) + 1, column: before.count - lineStart + 1)
    }

    private func remember(_ tree: Tree, as anchor: UnsafeMutablePointer<yaml_char_t>?) -> Tree {
        if let anchor { anchors[String(cString: anchor)] = tree }
        return tree
    }

    private static func position(_ mark: yaml_mark_t) -> YAMLNode.Position {
        YAMLNode.Position(line: mark.line + 1, column: mark.column + 1)
    }
}
