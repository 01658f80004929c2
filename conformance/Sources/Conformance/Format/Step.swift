/// A step of a case: an action and its expected result.
///
/// A step is a map with one action and the fields that belong to it. `save: {rev: header.revision}` stores parts of the
/// response in variables.
/// - `call: KV/Put` makes a unary call with `request` and `metadata`, and expects `response` or
///   `error: {code, message}`. `timeout` is the deadline in milliseconds. `endpoint: other` calls another member.
///   `eventually` is the time in milliseconds for which the call is repeated until the response is as expected.
/// - `put: {a: "1", b: ["2", "3"]}`, `delete: a` and `compact: $rev` are short forms of calls.
/// - `grant: NAME` grants a lease for `ttl` seconds, and stores its ID in the variable NAME.
/// - `watch: NAME` creates a watch with `create` on the stream NAME, and opens the stream first if necessary.
/// - `open: NAME` opens a stream of `method`, and `send: NAME` sends `request` on it.
/// - `expect: NAME` compares the next message with `response`. `events: NAME` compares the next events with `list`.
/// - `silence: NAME` fails if a message arrives within `ms` milliseconds.
/// - `finish: NAME` ends the client's side, and `cancel: NAME` the call. `ended: NAME` expects the end, with `error`.
/// - `http: GET /health` expects `status`, `headers`, `text` or `json`. The request has `body`, which
///   `{$raw: TEXT}` sends unchanged, and the headers in `metadata`.
/// - `sleep: 100` waits for 100 milliseconds.
/// - `repeat: 5` runs `steps` five times with the variable `i` from 0 to 4. `retry: 5` runs `steps` until none fails,
///   up to five times.
struct Step: Sendable {
    enum Action: String, CaseIterable {
        case call, put, delete, compact, grant, watch, open, send, expect, events, silence, finish, cancel, ended, http
        case sleep, `repeat`, retry
    }

    let action: Action
    let value: Value
    let steps: [Step]
    let location: String

    /// The argument of the action: the method, the name of the stream, or the keys.
    var argument: Value { value[action.rawValue] ?? .null }

    init(_ value: Value, location: String) throws {
        guard let action = Action.allCases.first(where: { value[$0.rawValue] != nil }) else {
            throw SuiteError("\(location): no known action in \(value)")
        }

        self.action = action
        self.value = value
        self.location = location
        steps = try (value["steps"]?.list ?? []).enumerated().map { index, step in
            try Step(step, location: "\(location).\(index + 1)")
        }

        try CaseFile.check(value, Step.fields(action).union([action.rawValue, "save", "note"]), location)
        if let expected = value["response"] { try Step.checkNames(expected, location) }
        if let expected = value["list"] { try Step.checkNames(expected, location) }
        if action == .call, let name = argument.text, !name.hasPrefix("$") { _ = try Method.named(name) }
    }

    private static func fields(_ action: Action) -> Set<String> {
        switch action {
        case .call:
            ["request", "response", "error", "metadata", "timeout", "endpoint", "eventually"]
        case .put, .delete: ["lease"]
        case .compact: ["physical"]
        case .grant: ["ttl"]
        case .watch: ["create", "response", "metadata"]
        case .open: ["method", "metadata", "request"]
        case .send: ["request"]
        case .expect: ["response", "within"]
        case .events: ["list", "watch_id", "within", "revision"]
        case .silence: ["ms"]
        case .finish, .cancel, .sleep: []
        case .ended: ["error", "within"]
        case .http: ["status", "headers", "text", "json", "body", "metadata", "eventually"]
        case .repeat, .retry: ["steps"]
        }
    }

    /// Rejects unknown field names in an expectation. A misspelt name would match any response.
    private static func checkNames(_ expected: Value, _ location: String) throws {
        switch expected {
        case .list(let items): for item in items { try checkNames(item, location) }
        case .map(let fields):
            for field in fields {
                guard field.name.hasPrefix("$") || FieldKind.names.contains(field.name) else {
                    throw SuiteError("\(location): no message has a field \(field.name)")
                }
                try checkNames(field.value, location)
            }
        default: return
        }
    }
}
