// Swift treats two strings as equal if Unicode calls them equivalent, such as "é" as one code point and as two. To the
// store and to Kubernetes they differ, so names and values are compared by their bytes.

import MartletPrimitives

extension String {
    package func hasSameBytes(as other: String) -> Bool { utf8.elementsEqual(other.utf8) }

    var isASCII: Bool { utf8.allSatisfy { $0 < 0x80 } }
}

/// True if the lists have the same length, and the strings at each index have the same bytes.
func haveSameBytes(_ left: [String?], _ right: [String?]) -> Bool {
    left.elementsEqual(right) { left, right in
        guard let left, let right else { return left == nil && right == nil }
        return left.hasSameBytes(as: right)
    }
}

/// The key of a JSON object's member in a dictionary. The key is normally the member's name. If a Unicode-equivalent
/// name would collide with it, the key is `mark` followed by the name's bytes in base64.
package enum MemberKey {
    /// U+FDD0, which Unicode reserves for a program's internal use. Swift allows it in no literal.
    static let mark = String(decoding: [0xef, 0xb7, 0x90], as: UTF8.self)

    /// A key that only a name with the same bytes has.
    static func exact(_ name: String) -> String {
        name.isASCII ? name : mark + String(decoding: Base64.url.encode(name.utf8), as: UTF8.self)
    }

    static func isMarked(_ key: String) -> Bool { key.utf8.starts(with: mark.utf8) }

    /// The name that a key stands for.
    package static func name(_ key: String) -> String {
        guard isMarked(key), let bytes = Base64.url.decode(key.utf8.dropFirst(mark.utf8.count)) else { return key }
        return String(decoding: bytes, as: UTF8.self)
    }
}

extension Dictionary where Key == String {
    /// Keeps all members whose names differ in their bytes. If two names have the same bytes, the later member stays.
    package init(members: [(name: String, value: Value)]) {
        self.init(members.lazy.map { ($0.name, $0.value) }) { _, last in last }
        if count == members.count, !keys.contains(where: MemberKey.isMarked) { return }

        let exact = Dictionary(members.lazy.map { (MemberKey.exact($0.name), $0.value) }) { _, last in last }
        let spellings = [String: Int](exact.keys.lazy.map { (MemberKey.name($0), 1) }, uniquingKeysWith: +)

        removeAll()
        for (key, value) in exact {
            let name = MemberKey.name(key)
            self[spellings[name] == 1 && !MemberKey.isMarked(name) ? name : key] = value
        }
    }

    /// The members with their names, in the order of the names' bytes.
    package var sortedMembers: [(name: String, value: Value)] {
        map { (name: MemberKey.name($0.key), value: $0.value) }.sorted { left, right in
            left.name.utf8.lexicographicallyPrecedes(right.name.utf8)
        }
    }

    /// The value of the key that has these bytes.
    subscript(exactly key: String) -> Value? {
        guard let index = index(forKey: key), keys[index].hasSameBytes(as: key) else { return .none }
        return values[index]
    }

    /// True if both have keys with the same bytes, and equal values for them.
    func hasSameMembers(as other: Self, by areEqual: (Value, Value) -> Bool) -> Bool {
        count == other.count && allSatisfy { key, value in other[exactly: key].map { areEqual(value, $0) } ?? false }
    }
}

extension [String: String] {
    func hasSameBytes(as other: Self) -> Bool { hasSameMembers(as: other) { $0.hasSameBytes(as: $1) } }
}

extension JSONValue {
    /// The value with keys that are equal only if their names have the same bytes, also between two values.
    package var withExactKeys: JSONValue {
        switch self {
        case .array(let elements): return .array(elements.map(\.withExactKeys))
        case .object(let members):
            let pairs = members.map { (MemberKey.exact(MemberKey.name($0.key)), $0.value.withExactKeys) }
            return .object(Dictionary(pairs) { _, last in last })
        default: return self
        }
    }

    /// Reverses `withExactKeys`.
    package var withPlainKeys: JSONValue {
        switch self {
        case .array(let elements): .array(elements.map(\.withPlainKeys))
        case .object(let members):
            .object(Dictionary(members: members.map { (MemberKey.name($0.key), $0.value.withPlainKeys) }))
        default: self
        }
    }
}
