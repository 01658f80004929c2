import MartletPrimitives
import MartletToolSupport
import RemoteStore

/// Applies a label selector to stored objects, and remembers those whose labels cannot be read.
struct ObjectChoice {
    private static let namedObjectsMax = 5

    private let selector: LabelSelector
    private var skippedCount = 0
    private var examples: [String] = []

    init(_ text: String?) throws(CommandError) {
        do { selector = try LabelSelector(text ?? "") } catch { throw .badArguments(error.message) }
    }

    /// An object without readable labels matches only the empty selector: `!app` must not choose it.
    mutating func includes(_ object: OpaqueObject) -> Bool {
        if selector.isEmpty { return true }

        let labels =
            object.header?.labels ?? (try? UnstructuredCodec().decode(object.bytes, at: object.identity))?.labels
        if let labels { return selector.matches(labels) }

        skippedCount += 1
        if skippedCount <= Self.namedObjectsMax {
            let name = [object.identity.namespace, object.identity.name].compactMap { $0 }.joined(separator: "/")
            examples.append("\(name) is \(Encryption(object.bytes)?.description ?? "in an unknown format")")
        }
        return false
    }

    /// Describes the objects whose labels could not be read since the last call; nil if there are none.
    mutating func takeWarning() -> String? {
        defer {
            skippedCount = 0
            examples = []
        }

        guard skippedCount > 0 else { return nil }
        return TerminalText.line(
            "cannot read the labels of \(counted(skippedCount, "object")), skipped (use kubectl): "
                + examples.joined(separator: "; "))
    }
}
