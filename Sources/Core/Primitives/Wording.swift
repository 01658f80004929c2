/// A count with its noun, such as `1 key` or `2 keys`.
package func counted(_ count: some BinaryInteger, _ noun: String) -> String {
    if count == 1 { return "1 \(noun)" }
    return "\(count) \(noun)s"
}

/// Formats quantities for people.
package enum Wording {
    package static func bytes(_ count: Int) -> String {
        scaled(Double(count), [(1e12, "TB"), (1e9, "GB"), (1e6, "MB"), (1e3, "kB"), (1, "B")])
    }

    package static func duration(_ seconds: Double) -> String {
        if seconds >= 2 * 86400 { return scaled((seconds / 86400).rounded(), [(1, "days")]) }
        return scaled(seconds, [(3600, "h"), (60, "min"), (1, "s"), (0.001, "ms")])
    }

    package static func percent(_ share: Double) -> String { scaled((share * 100).rounded(.down), [(1, "%")]) }

    /// Uses the largest unit that fits, with one decimal below ten.
    private static func scaled(_ value: Double, _ units: [(size: Double, name: String)]) -> String {
        let unit = units.first { value >= $0.size } ?? units[units.count - 1]
        let tenths = Int(min(1e15, max(0, value / unit.size * 10)).rounded())
        let omitsDecimal = tenths >= 100 || tenths % 10 == 0
        let number = omitsDecimal ? "\((tenths + 5) / 10)" : "\(tenths / 10).\(tenths % 10)"
        return "\(number) \(unit.name)"
    }
}
