package import MartletPrimitives

/// A value with a JSON form.
package protocol ReportValue: Sendable {
    init()
    func write(to json: inout JSONText)
    mutating func read(from json: inout JSONScanner) throws(JSONError)
}

/// A JSON object. One list of fields serves for writing and for reading. `Codable` would need Foundation.
package protocol Report: ReportValue {
    /// Calls `field` with the JSON name of each property. The names are a released format, and must not change.
    mutating func list(_ field: inout ReportFields)
}

/// Writes all fields of a report, or reads one of them.
package struct ReportFields {
    fileprivate var text = JSONText()
    fileprivate var scanner = JSONScanner([])
    /// The field to read; nil while writing.
    fileprivate var wanted: String?
    /// The result of reading the wanted field; nil if the report has no field of that name.
    fileprivate var outcome: Result<Void, JSONError>?

    @inline(never)
    package mutating func callAsFunction(_ name: String, _ value: inout some ReportValue) {
        guard let wanted else {
            text.name(name)
            return value.write(to: &text)
        }

        guard name == wanted else { return }
        do { outcome = .success(try value.read(from: &scanner)) } catch { outcome = .failure(error) }
    }
}

extension Report {
    /// Reads a report. Unknown fields are skipped and missing ones keep their defaults, so versions can be mixed.
    package init(json bytes: [UInt8]) throws(JSONError) {
        self.init()
        var scanner = JSONScanner(bytes)
        try read(from: &scanner)
    }

    package var json: [UInt8] {
        var text = JSONText(escapesHTML: true)
        write(to: &text)
        return text.bytes
    }

    package func write(to json: inout JSONText) { ReportFields.write(self, to: &json) }

    package mutating func read(from json: inout JSONScanner) throws(JSONError) {
        try ReportFields.read(from: &json) { list(&$0) }
    }
}

extension ReportFields {
    @inline(never)
    fileprivate static func write(_ report: any Report, to json: inout JSONText) {
        json.object { json in
            var report = report
            var fields = ReportFields()

            // Swapping lends the buffer to `fields` without copying it.
            swap(&json, &fields.text)
            report.list(&fields)
            swap(&json, &fields.text)
        }
    }

    @inline(never)
    fileprivate static func read(from json: inout JSONScanner, _ list: (inout Self) -> Void) throws(JSONError) {
        try json.object { (json, name) throws(JSONError) in
            var fields = ReportFields(scanner: json, wanted: name)
            list(&fields)
            json = fields.scanner
            if let outcome = fields.outcome { try outcome.get() } else { try json.skip() }
        }
    }
}

extension String: ReportValue {
    package func write(to json: inout JSONText) { json.value(self) }
    package mutating func read(from json: inout JSONScanner) throws(JSONError) { self = try json.string() }
}

extension Bool: ReportValue {
    package func write(to json: inout JSONText) { json.value(self) }
    package mutating func read(from json: inout JSONScanner) throws(JSONError) { self = try json.bool() }
}

extension Int: ReportValue {
    package func write(to json: inout JSONText) { json.value(self) }

    /// Reports have no negative integers. Refusing them keeps differences from overflowing.
    package mutating func read(from json: inout JSONScanner) throws(JSONError) {
        guard let number = Int(try json.number()), number >= 0 else { throw json.failure("expected a count") }
        self = number
    }
}

extension Double: ReportValue {
    package func write(to json: inout JSONText) { json.value((self * 1e6).rounded() / 1e6) }
    package mutating func read(from json: inout JSONScanner) throws(JSONError) { self = Double(try json.number()) ?? 0 }
}

extension Optional: ReportValue where Wrapped: ReportValue {
    package init() { self = nil }

    package func write(to json: inout JSONText) {
        if let self { self.write(to: &json) } else { json.null() }
    }

    package mutating func read(from json: inout JSONScanner) throws(JSONError) {
        if json.peek() == UInt8(ascii: "n") { return try json.null() }
        var value = Wrapped()
        try value.read(from: &json)
        self = value
    }
}

extension Array: ReportValue where Element: ReportValue {
    package func write(to json: inout JSONText) {
        json.array { json in for element in self { element.write(to: &json) } }
    }

    package mutating func read(from json: inout JSONScanner) throws(JSONError) {
        try json.array { (json) throws(JSONError) in
            var element = Element()
            try element.read(from: &json)
            append(element)
        }
    }
}
