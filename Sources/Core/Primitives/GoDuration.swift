/// A duration in Go's text format, such as `5s`, `1m30s` or `1.5ms`. Flags and output of etcd and etcdctl use it.
package struct GoDuration: Equatable, Sendable {
    package var nanoseconds: Int64

    package init(nanoseconds: Int64) { self.nanoseconds = nanoseconds }

    package static func seconds(_ seconds: Int64) -> GoDuration { GoDuration(nanoseconds: seconds * 1_000_000_000) }

    package var seconds: Double { Double(nanoseconds) / 1e9 }

    /// Parses numbers with units (`ns`, `us`, `ms`, `s`, `m`, `h`), with an optional sign, or a plain `0`. Returns nil
    /// for any other text, and for durations above Go's maximum of about 292 years.
    package init?(_ text: String) {
        let hasSign = text.first == "-" || text.first == "+"
        let digits = hasSign ? text.dropFirst() : text[...]
        var rest = digits
        guard !rest.isEmpty else { return nil }

        var total = 0.0
        while !rest.isEmpty, digits != "0" {
            let number = rest.prefix { $0.isASCII && ($0.isNumber || $0 == ".") }
            guard let amount = Double(number) else { return nil }
            rest = rest.dropFirst(number.count)

            let unit = rest.prefix { !($0.isNumber || $0 == ".") }
            guard let scale = Self.units[String(unit)] else { return nil }
            rest = rest.dropFirst(unit.count)

            total += amount * scale
        }

        guard total < 0x1p63 else { return nil }
        nanoseconds = Int64(total.rounded()) * (text.first == "-" ? -1 : 1)
    }

    /// Nanoseconds in each unit. Like Go, this accepts both characters that look like a small mu.
    private static let units: [String: Double] = [
        "ns": 1, "us": 1e3, "\u{b5}s": 1e3, "\u{3bc}s": 1e3, "ms": 1e6, "s": 1e9, "m": 60e9, "h": 3600e9,
    ]
}

extension GoDuration: CustomStringConvertible {
    /// Go's text format, for example `1.787532ms`, `996.346µs`, `1m30s` or `0s`.
    package var description: String {
        let magnitude = nanoseconds.magnitude
        let sign = nanoseconds < 0 ? "-" : ""
        if magnitude == 0 { return "0s" }
        if magnitude < 1_000 { return "\(sign)\(magnitude)ns" }
        if magnitude < 1_000_000 { return sign + Self.decimal(magnitude, unit: 1_000, digits: 3) + "µs" }
        if magnitude < 1_000_000_000 { return sign + Self.decimal(magnitude, unit: 1_000_000, digits: 6) + "ms" }

        let minutes = magnitude / 60_000_000_000
        var text = Self.decimal(magnitude % 60_000_000_000, unit: 1_000_000_000, digits: 9) + "s"
        if minutes > 0 { text = "\(minutes % 60)m" + text }
        if minutes >= 60 { text = "\(minutes / 60)h" + text }
        return sign + text
    }

    private static func decimal(_ value: UInt64, unit: UInt64, digits: Int) -> String {
        var fraction = String(value % unit)
        fraction = String(repeating: "0", count: digits - fraction.utf8.count) + fraction
        while fraction.hasSuffix("0") { fraction.removeLast() }
        return fraction.isEmpty ? "\(value / unit)" : "\(value / unit).\(fraction)"
    }
}
