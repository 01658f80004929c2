import MartletClient
import MartletTransport

// These steps use streams and HTTP.
extension StepRunner {
    func stream(_ step: Step) throws -> (method: Method, stream: MessageStream) {
        guard let name = step.argument.text, let known = streams[name] else {
            throw SuiteError("the stream \(step.argument) is not open")
        }
        return known
    }

    func open(_ step: Step) async throws {
        let method = try Method.named(step.value["method"]?.text ?? "Watch/Watch")
        let stream = try await context.open(method, metadata: metadata(step))
        streams[step.argument.text ?? ""] = (method, stream)

        guard let request = step.value["request"] else { return }
        try await stream.send(try encode(method, request))
    }

    func watch(_ step: Step) async throws {
        if streams[step.argument.text ?? ""] == nil { try await open(step) }
        let (method, stream) = try stream(step)
        let create = Value.map([.init(name: "create_request", value: step.value["create"] ?? .map([]))])
        try await stream.send(try encode(method, create))

        let response = try await next(
            stream, method, within: .seconds(10).atLeastMinimumWait, expected: .text("created"))
        try check(
            .map([.init(name: "created", value: .bool(true)), .init(name: "events", value: .null)]), response, method)
        if let expected = step.value["response"] {
            try check(expected, response, method)
        } else {
            try check(.map([.init(name: "canceled", value: .null)]), response, method)
        }
        try await save(step, response)
    }

    func expect(_ step: Step) async throws {
        let (method, stream) = try stream(step)
        let time = try limit(step, "within", milliseconds: 10_000).atLeastMinimumWait
        let response = try await next(stream, method, within: time, expected: step.value["response"] ?? .map([]))
        try check(step.value["response"] ?? .map([]), response, method)
        try await save(step, response)
    }

    func events(_ step: Step) async throws {
        let (method, stream) = try stream(step)
        let expected = try scope.items(step.value["list"] ?? .list([]))
        let deadline = ContinuousClock.now + (try limit(step, "within", milliseconds: 10_000)).atLeastMinimumWait

        var events: [Value] = []
        while events.count < expected.count {
            let response = try await next(stream, method, within: deadline - .now, expected: expected[events.count])
            if response["canceled"] != nil { throw CaseFailure("the watch was cancelled: \(response)") }
            if let id = step.value["watch_id"] {
                try check(.map([.init(name: "watch_id", value: id)]), response, method)
            }
            if let revision = step.value["revision"] {
                try check(
                    .map([.init(name: "header", value: .map([.init(name: "revision", value: revision)]))]), response,
                    method)
            }
            events += response["events"]?.list ?? []

            // A lost event shows as a wrong one now, and not only as a timeout at the end.
            try check(Self.response(with: Array(expected.prefix(events.count))), Self.response(with: events), method)
        }
        try await save(step, Self.response(with: events))
    }

    private static func response(with events: [Value]) -> Value { .map([.init(name: "events", value: .list(events))]) }

    func silence(_ step: Step) async throws {
        let (method, stream) = try stream(step)
        switch await stream.next(within: try limit(step, "ms", milliseconds: 200)) {
        case .message(let bytes): throw CaseFailure("expected silence, got \(try method.decode(bytes))")
        case .end(let status): throw CaseFailure("expected silence, the stream ended with \(status)")
        case nil: return
        }
    }

    func ended(_ step: Step) async throws {
        let (method, stream) = try stream(step)
        switch await stream.next(within: try limit(step, "within", milliseconds: 10_000).atLeastMinimumWait) {
        case .message(let bytes): throw CaseFailure("expected the end, got \(try method.decode(bytes))")
        case .end(let status):
            if step.value["error"] != nil { return try check(step, status) }
            if !status.isOK { throw CaseFailure("expected OK at the end, got \(status)") }
        case nil: throw CaseFailure("the stream did not end")
        }
    }

    private func next(_ stream: MessageStream, _ method: Method, within limit: Duration, expected: Value) async throws
        -> Value
    {
        switch await stream.next(within: limit) {
        case .message(let bytes): return try method.decode(bytes)
        case .end(let status): throw CaseFailure("the stream ended with \(status); expected \(expected)")
        case nil: throw CaseFailure("nothing came within the time given; expected \(expected)")
        }
    }

    private func limit(_ step: Step, _ field: String, milliseconds: Int64) throws -> Duration {
        guard let value = step.value[field] else { return .milliseconds(milliseconds) }
        return .milliseconds(Int64(try scope.integer(value)))
    }

    // MARK: HTTP

    func http(_ step: Step) async throws {
        guard let limit = step.value["eventually"] else { return try await httpOnce(step) }

        let deadline = ContinuousClock.now + Duration.milliseconds(Int64(try scope.integer(limit))).atLeastMinimumWait
        while true {
            do {
                return try await httpOnce(step)
            } catch let failure as CaseFailure {
                if ContinuousClock.now >= deadline { throw failure }
            }
            try await Task.sleep(for: .milliseconds(50))
        }
    }

    private func httpOnce(_ step: Step) async throws {
        let words = try scope.evaluate(step.argument.text ?? "").text?.split(separator: " ") ?? []
        guard words.count == 2 else { throw SuiteError("http: METHOD PATH") }

        var request = HTTPClient.Request(method: String(words[0]), String(words[1]))
        request.headers = metadata(step)
        if let body = step.value["body"] {
            let isLockOrElection = ["/lock/", "/election/"].contains { words[1].contains($0) }
            let value = try scope.resolve(body, method: isLockOrElection ? "Lock/" : "")
            if case .bytes(let raw) = value { request.body = raw } else { request.body = Array(value.json.utf8) }
        }
        let response = try await context.target.http([request], endpoint: context.endpoint)[0]

        let matcher = Matcher(scope: scope, method: "HTTP")
        var mismatch: String?
        if let expected = step.value["status"] {
            mismatch = try matcher.mismatch(expected, .integer(Int128(response.status)), path: "status")
        }
        if mismatch == nil, let expected = step.value["headers"] {
            let headers = Value.map(response.headers.map { .init(name: $0.name, value: .text($0.value)) })
            mismatch = try matcher.mismatch(expected, headers, path: "headers")
        }
        if mismatch == nil, let expected = step.value["text"] {
            mismatch = try matcher.mismatch(expected, .text(response.text), path: "text")
        }

        if step.value["json"] != nil || step.value["save"] != nil {
            guard var json = try? Value(json: response.body) else {
                throw CaseFailure("no JSON: \(response.text.prefix(300))")
            }
            // The JSON gateway encodes bytes as base64.
            if words[1].hasPrefix("/v3") { json = Method.withBytes(json, field: nil, method: "HTTP") }
            if mismatch == nil, let expected = step.value["json"] {
                mismatch = try matcher.mismatch(expected, json, path: "json")
            }
            try await save(step, json)
        }

        if let mismatch {
            throw CaseFailure("\(mismatch); \(response.status) \(response.text.prefix(200))")
        }
    }
}
