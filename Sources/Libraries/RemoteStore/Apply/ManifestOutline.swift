import MartletPrimitives
import MartletTransportSecurity

/// A manifest with digests instead of its long values.
///
/// A three-way merge only tests whether a value of the last manifest equals the stored or the new value. A digest is
/// enough for that test, so the merge gives the same result as with a copy. If the field names alone are too large, all
/// mappings below a certain depth become digests too.
///
/// Stored format: `{"depth": N, "fields": OUTLINE, "kind": KIND}`. A digest is `sha256:` or, for such a mapping,
/// `sha256-tree:`, and 24 hexadecimal digits of the hash of the value's JSON with sorted keys.
enum ManifestOutline {
    /// Values up to this size stay as they are. A digest is longer, so no value can be mistaken for one.
    private static let keptBytesMax = 32
    private static let depths: [Int64] = [64, 8, 6, 4, 3, 2, 1]
    private static let valueMark = "sha256:"
    private static let treeMark = "sha256-tree:"

    /// The deepest outline that fits, or else the smallest.
    static func bytes(of manifest: JSONValue, bytesMax: Int) -> [UInt8] {
        let manifest = manifest.withoutNulls
        var bytes: [UInt8] = []
        for depth in depths {
            var values: [String: JSONValue] = [:]
            let fields = outline(manifest, depth: depth, &values)
            bytes =
                JSONValue.object(["depth": .integer(depth), "fields": fields, "kind": manifest["kind"] ?? .null]).bytes
            if bytes.count <= bytesMax { break }
        }
        return bytes
    }

    /// Replaces each digest with the value in `versions` that has this digest. Unmatched digests stay, so the merge
    /// sees them as different from every value.
    static func restore(_ stored: JSONValue, from versions: [JSONValue]) -> (value: JSONValue, isComplete: Bool)? {
        guard let depth = stored["depth"]?.integer, depth > 0, let fields = stored["fields"] else { return nil }

        var values: [String: JSONValue] = [:]
        for version in versions { _ = outline(version.withoutNulls, depth: depth, &values) }

        var isComplete = true
        func restored(_ value: JSONValue) -> JSONValue {
            switch value {
            case .object(let members): return .object(members.mapValues(restored))
            case .array(let elements): return .array(elements.map(restored))
            case .string(let text) where isDigest(value):
                if let known = values[text] { return known }
                if text.hasPrefix(treeMark) { isComplete = false }
                return value
            default: return value
            }
        }

        let value = restored(fields)
        return (value, isComplete)
    }

    static func isDigest(_ value: JSONValue) -> Bool {
        guard let text = value.string else { return false }
        return [valueMark, treeMark].contains { text.hasPrefix($0) && text.utf8.count == $0.utf8.count + 24 }
    }

    private static func outline(_ object: JSONValue, depth: Int64, _ values: inout [String: JSONValue]) -> JSONValue {
        var members = object.object ?? [:]
        for (key, value) in members {
            // The store adds fields to the metadata, so a digest of the whole metadata would never match.
            members[key] = outline(value, name: key, depth: key == "metadata" ? depths[0] : depth - 1, &values)
        }
        return .object(members)
    }

    private static func outline(
        _ value: JSONValue, name: String, depth: Int64, _ values: inout [String: JSONValue]
    ) -> JSONValue {
        var mark = valueMark
        switch value {
        case .object(var members):
            mark = treeMark
            guard depth > 0 else { break }
            for (key, inner) in members { members[key] = outline(inner, name: key, depth: depth - 1, &values) }
            return .object(members)
        // The merge replaces all other lists as a whole.
        case .array(let elements) where ThreeWayMerge.listKeys[name] != nil:
            mark = treeMark
            guard depth > 0 else { break }
            return .array(elements.map { outline($0, name: "", depth: depth, &values) })
        default: break
        }

        let bytes = value.bytes
        guard bytes.count > keptBytesMax else { return value }
        let digest = mark + Array(bytes.withUnsafeBytes { Digest.sha256($0) }.prefix(12)).hex()
        values[digest] = value
        return .string(digest)
    }
}
