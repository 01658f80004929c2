import Foundation

@testable import MartletConformance

/// Builds a history in which each call takes a second, and begins after the previous one. It starts with the creation
/// of `pods/a` as "old" at revision 10, and its update to "new" at revision 20.
final class HistoryScript {
    static let key = "pods/a"

    var history = History(witnessedRevision: 1000)
    var now = Duration.zero
    /// The time at which the store has confirmed the following watches; nil for just before their events.
    var confirmation: Duration?

    init() {
        write("old", ifAt: 0, .succeeded(revision: 10))
        write("new", ifAt: 10, .succeeded(revision: 20))
    }

    let creation = HistoryScript.event("old", 10, after: nil)
    let update = HistoryScript.event("new", 20, after: "old")

    static func content(_ text: String) -> History.Content { History.Content(Data(text.utf8)) }

    static func row(_ value: String, _ revision: Int64, key: String = key) -> History.Row {
        History.Row(key: key, content: content(value), revision: revision)
    }

    static func event(
        _ value: String?, _ revision: Int64, after previous: String?, hasPrevious: Bool = true
    ) -> History.Delivery.Message {
        var event = History.Event(
            key: key, revision: revision, content: value.map(content), isCreation: previous == nil)
        if hasPrevious { event.previous = previous.map(content) }
        return .event(event)
    }

    /// Lets the next call run at the same time as the last one.
    func overlap() { now -= .seconds(2) }

    func write(
        _ value: String?, ifAt expected: Int64, _ outcome: History.Write.Outcome, key: String = key, ttl: Int64? = nil
    ) {
        let lease = ttl.map { History.Lease(id: 1, ttl: $0, requested: now) }
        let write = History.Write(
            client: "client 0", span: nextSpan(), key: key, expected: expected, content: value.map(Self.content),
            lease: lease,
            outcome: outcome)
        history.writes.append(write)
    }

    func read(
        _ form: History.Query.Form, limit: Int = 0, at revision: Int64 = 0, header: Int64 = 20, _ rows: [History.Row]?,
        count: Int64? = nil, hasMore: Bool = false
    ) {
        let query = History.Query(form: form, keys: .under("pods/"), limit: limit, revision: revision)
        let page = rows.map {
            History.Page(revision: header, rows: $0, count: count ?? Int64($0.count), hasMore: hasMore)
        }
        let read = History.Read(client: "client 0", span: nextSpan(), query: query, page: page)
        history.reads.append(read)
    }

    /// The empty prefix makes the watch the witness.
    func watch(_ prefix: String = "pods/", from start: Int64, _ messages: History.Delivery.Message...) {
        let watch = History.Watch(
            client: "client 0", keys: .under(prefix), start: start, confirmed: confirmation ?? now)
        let time = nextSpan().end
        history.watches.append(messages.map { History.Delivery(watch: watch, time: time, message: $0) })
    }

    func compact(_ revision: Int64) { history.compactions.append((revision, now)) }

    func nextSpan() -> History.Span {
        now += .seconds(2)
        return History.Span(start: now - .seconds(1), end: now)
    }
}
