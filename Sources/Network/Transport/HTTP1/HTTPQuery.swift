/// The part of a URL after the question mark. Values are still percent-encoded.
package struct HTTPQuery {
    private let pairs: [(name: String, value: String?)]

    package init(_ text: String) {
        pairs = text.split(separator: "&").map { part in
            let sides = part.split(separator: "=", maxSplits: 1).map(String.init)
            return (sides.first ?? "", sides.count == 2 ? sides[1] : nil)
        }
    }

    package func has(_ name: String) -> Bool { pairs.contains { $0.name == name } }
    package func values(_ name: String) -> [String] { pairs.filter { $0.name == name }.compactMap(\.value) }
    package func isTrue(_ name: String) -> Bool {
        pairs.contains { $0.name == name && ($0.value == "true" || $0.value == "1") }
    }
}
