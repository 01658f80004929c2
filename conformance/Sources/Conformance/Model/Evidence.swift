/// A part of a history that a report can show.
protocol Evidence: Sendable {
    var span: History.Span { get }
    var request: String { get }
    var response: String { get }
}

extension Evidence {
    var exchange: Exchange {
        func stamp(_ time: Duration) -> String { "[\(Format.fixed(time / .seconds(1), 4)) s] " }
        return Exchange(request: stamp(span.start) + request, response: stamp(span.end) + response)
    }
}

extension History.Remark: Evidence {}

extension History.Write: Evidence {
    var request: String {
        guard let content else { return "\(client): delete \(key) if its revision is \(expected)" }

        let value = "\(content)" + (lease.map { " with \($0)" } ?? "")
        if expected == 0 { return "\(client): create \(key) as \(value)" }
        return "\(client): update \(key) to \(value) if its revision is \(expected)"
    }

    var response: String {
        switch outcome {
        case .succeeded(let revision): "succeeded at revision \(revision)"
        case .conflict where expected == 0: "conflict: the key exists"
        case .conflict(let row): "conflict: \(row?.description ?? "the key does not exist")"
        case .leaseNotFound: "the lease was not found"
        case .unknown: "unknown"
        }
    }
}

extension History.Read: Evidence {
    var request: String { "\(client): \(query)" }

    var response: String {
        guard let page else { return "the revision has been compacted" }

        if query.form == .get { return "revision \(page.revision), \(page.rows.first?.description ?? "no row")" }
        return "revision \(page.revision), \(page.rows.count) rows, count \(page.count), more \(page.hasMore)"
    }
}

extension History.Delivery: Evidence {
    var span: History.Span { History.Span(start: time, end: time) }
    var request: String { watch.description }

    var response: String {
        switch message {
        case .event(let event): event.description
        case .progress(let revision): "progress up to revision \(revision)"
        case .compacted: "cancelled as compacted"
        }
    }
}

extension History.Content: CustomStringConvertible {
    var description: String { "'\(label)' (\(size) bytes)" }
}

extension History.Row: CustomStringConvertible {
    var description: String { "\(key) = \(content) of revision \(revision)" }
}

extension History.Lease: CustomStringConvertible {
    var description: String { "a lease of \(ttl) s, requested at \(Format.fixed(requested / .seconds(1), 1)) s" }
}

extension History.Keys: CustomStringConvertible {
    var description: String {
        guard let prefix else { return first }

        if first == prefix { return prefix + "*" }
        return "\(prefix)* after \(first.dropLast())"
    }
}

extension History.Query: CustomStringConvertible {
    var description: String {
        var text = "\(form.rawValue) of \(keys)"
        if limit > 0 { text += ", limit \(limit)" }
        if revision > 0 { text += ", at revision \(revision)" }
        return text
    }
}

extension History.Watch: CustomStringConvertible {
    var description: String { "\(client): watch of \(keys) from revision \(start)" }
}

extension History.Event: CustomStringConvertible {
    var description: String {
        let ending = "at revision \(revision), previous value \(previous?.description ?? "none")"
        guard let content else { return "event: \(key) deleted \(ending)" }

        if isCreation { return "event: \(key) created as \(content) \(ending)" }
        return "event: \(key) updated to \(content) \(ending)"
    }
}
