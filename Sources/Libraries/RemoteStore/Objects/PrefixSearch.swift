/// Looks for the keys of an API server that uses another prefix than the expected one, as k0s can.
package struct PrefixSearch {
    /// Every API server creates this namespace.
    private static let landmark = "/namespaces/kube-system"

    private let root: String
    private var hasExpectedKeys = false
    private var prefixes: [String] = []

    package init(root: String) { self.root = root }

    package mutating func add(_ key: [UInt8]) {
        if key.starts(with: root.utf8) { hasExpectedKeys = true }
        guard key.reversed().starts(with: Self.landmark.utf8.reversed()) else { return }

        prefixes.append(String(decoding: key.dropLast(Self.landmark.utf8.count), as: UTF8.self))
    }

    /// Names the flag that finds the objects; nil if the expected prefix has keys, or no other prefix has. It is
    /// also nil for a prefix that the user has chosen, which may well be empty.
    package var advice: String? {
        guard root == "/registry/", !hasExpectedKeys, !prefixes.isEmpty else { return nil }

        let flags = prefixes.map { "--storage-prefix \($0)/" }.joined(separator: " or ")
        return ControlCharacters.escaped(
            "no key begins with \(root), but Kubernetes' objects are under another prefix: use \(flags)",
            keepsLayout: false)
    }
}

extension ObjectStore {
    /// See `PrefixSearch.advice`. It is also nil if the store cannot be read, or the user may not read all keys.
    package func prefixAdvice() async -> String? {
        guard (try? await storage.count(root)) == 0 else { return nil }

        var search = PrefixSearch(root: root)
        try? await storage.forEach("/", keysOnly: true) { search.add($0.keyBytes) }
        return search.advice
    }
}
