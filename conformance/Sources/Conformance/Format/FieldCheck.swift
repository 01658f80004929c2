import SwiftProtobuf

/// Checks the field names of a case against the API's messages when the case is loaded. A response omits empty fields,
/// so a misspelt field that is expected to be `null`, 0 or false would match any response.
struct FieldCheck {
    private static let errorFields: Set = ["code", "message"]
    /// The gateway puts a stream's message into `result`, and has these fields for an error.
    private static let gatewayFields: Set = ["result", "code", "message", "error", "details"]
    private static let pageFields: [String: Set<String>] = [
        "/health": ["health", "reason"], "/version": ["etcdserver", "etcdcluster", "storage"],
    ]

    private let scope: Scope
    private var streams: [String: Method] = [:]

    init(_ scope: Scope) { self.scope = scope }

    /// Throws `SuiteError` with the step and the field.
    mutating func check(_ steps: [Step]) throws {
        for step in steps {
            do { try check(step) } catch { throw SuiteError("\(step.location): \(error)") }
            try check(step.steps)
        }
    }

    private mutating func check(_ step: Step) throws {
        let argument = expand(step.argument).text ?? ""
        try check(step.value["error"], names: Self.errorFields)

        switch step.action {
        case .http: return try checkJSON(step, target: String(argument.split(separator: " ").last ?? ""))
        case .open, .watch: streams[argument] = try Method.named(step.value["method"]?.text ?? "Watch/Watch")
        default: break
        }

        guard let method = step.action == .call ? try? Method.named(argument) : streams[argument] else { return }
        try check(step.value["request"], method.requestType, isResponse: false)
        try check(step.value["create"], method.requestType, at: ["create_request"], isResponse: false)
        try check(step.value["response"], method.responseType)
        try check(step.value["list"], method.responseType, at: ["events"])
    }

    private func checkJSON(_ step: Step, target: String) throws {
        guard let json = step.value["json"].map(expand) else { return }
        if let names = Self.pageFields[String(target.prefix { $0 != "?" })] { return try check(json, names: names) }

        guard let method = Method(gatewayTarget: target), let fields = json.fields else { return }
        try check(.map(fields.filter { !Self.gatewayFields.contains($0.name) }), method.responseType)
        try check(json["result"], method.responseType)
    }

    private func check(_ value: Value?, names: Set<String>) throws {
        for field in value.map(expand)?.fields ?? [] where !names.contains(field.name) && !field.name.hasPrefix("$") {
            throw SuiteError("there is no field \(field.name), only \(names.sorted().joined(separator: ", "))")
        }
    }

    private func check(_ value: Value?, _ type: any Message.Type, at path: [String] = [], isResponse: Bool = true)
        throws
    {
        guard let value = value.map(expand) else { return }
        for item in value.list ?? [] { try check(item, type, at: path, isResponse: isResponse) }

        for field in value.fields ?? [] {
            let isOperator = field.name.hasPrefix("$")
            let inner = isOperator ? path : path + [field.name]

            // A misspelt field with any other value fails when the case runs, so it needs no check here. A request may
            // spell a name in camel case, but no response does.
            if !isOperator, Self.matchesAbsence(expand(field.value)) {
                let isSpeltAsResponse = FieldKind.names.contains(field.name)
                guard Self.has(type, inner[...]), isSpeltAsResponse || !isResponse else {
                    throw SuiteError("\(type.protoMessageName) has no field \(inner.joined(separator: "."))")
                }
            }
            try check(field.value, type, at: inner, isResponse: isResponse)
        }
    }

    /// Replaces a row's variable by its value. A variable that a step sets is not known yet, and stays as it is.
    private func expand(_ value: Value) -> Value {
        guard case .text(let text) = value else { return value }
        return (try? scope.evaluate(text)) ?? value
    }

    /// Returns whether an expectation may hold for a missing field, as `null` and conditions such as `$ne` do.
    private static func matchesAbsence(_ expected: Value) -> Bool {
        Matcher.isEmpty(expected) || expected.fields?.first?.name.hasPrefix("$") == true
    }

    /// SwiftProtobuf has no list of a message's fields, but its JSON decoder rejects unknown ones. Each field on the
    /// path is tried as a message and as a list of messages.
    private static func has(_ type: any Message.Type, _ path: ArraySlice<String>, json: String = "null") -> Bool {
        guard let name = path.last else { return (try? type.init(jsonString: json)) != nil }

        let message = "{\"\(name)\":\(json)}"
        return has(type, path.dropLast(), json: message) || has(type, path.dropLast(), json: "[\(message)]")
    }
}
