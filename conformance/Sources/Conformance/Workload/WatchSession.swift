import FoundationEssentials
import MartletEtcdAPI
import MartletTransport
import MartletWire

/// Watches that share a stream. As etcd's Go client does, the session creates them one at a time, drops responses with
/// an unknown ID, and resumes after an outage. It records all other responses.
///
/// Owner: one task.
final class WatchSession {
    /// The store has cancelled a watch, or has failed to serve it. That is recorded, and the session cannot go on.
    enum End: Error { case compacted, failed }

    private struct Entry {
        var watch: History.Watch
        /// Nil until the store has created the watch on the current stream.
        var id: Int64?
        /// The revision up to which the watch has its events.
        var reach: Int64
        var deliveries: [History.Delivery] = []
    }

    private let client: RecordingClient
    private let recorder: Recorder
    /// True for the stream of a watch cache, which asks for progress.
    private let isCache: Bool
    private var entries: [Entry]
    private var reader: WatchReader?
    private var lastProgressRequest = Duration.zero

    init(_ client: RecordingClient, _ watches: [(keys: History.Keys, start: Int64)], isCache: Bool) {
        self.client = client
        self.isCache = isCache
        recorder = client.recorder
        entries = watches.map {
            Entry(watch: History.Watch(client: client.title, keys: $0.keys, start: $0.start), reach: $0.start - 1)
        }
    }

    /// Receives responses for a time.
    func follow(for duration: Duration) async throws {
        let end = recorder.now + duration
        while recorder.now < end { try await step() }
    }

    /// Waits until each watch has the writes that were acknowledged so far. A cache must then also learn the store's
    /// revision, as it must for a consistent list.
    func catchUp() async throws {
        let puts = recorder.with { Array($0.lastPuts.values) }
        let newest = recorder.with { $0.newestRevision }

        for index in entries.indices {
            let keys = entries[index].watch.keys
            let due = puts.filter { keys.contains($0.key) }.max { $0.revision ?? 0 < $1.revision ?? 0 }
            try await wait(for: index, toReach: due?.revision ?? 0, .eventDelivery, cause: due)
        }
        for index in entries.indices where isCache {
            try await wait(for: index, toReach: newest, .progress, cause: nil)
        }
    }

    /// Cancels the first watch, if others remain.
    func cancelOne() async {
        guard entries.count > 1, let id = entries[0].id else { return }

        let deliveries = entries.removeFirst().deliveries
        recorder.with { $0.history.watches.append(deliveries) }
        try? await reader?.cancel(id: id)
    }

    /// Closes the stream, and adds its responses to the history. Any further use resumes the watches on a new stream.
    func disconnect() {
        reader?.stream.cancel()
        reader = nil

        let deliveries = entries.map(\.deliveries)
        recorder.with { $0.history.watches += deliveries }
        for index in entries.indices {
            entries[index].watch.start = entries[index].reach + 1
            entries[index].id = nil
            entries[index].deliveries = []
        }
    }

    private func wait(for index: Int, toReach goal: Int64, _ property: Property, cause: History.Write?) async throws {
        var lastAdvance = recorder.now
        while entries[index].reach < goal {
            let reach = entries[index].reach
            try await step()
            if entries[index].reach > reach { lastAdvance = recorder.now }
            guard recorder.isOverdue(since: lastAdvance) else { continue }

            let silence = History.Remark(
                span: recorder.span(since: lastAdvance), request: entries[index].watch.description,
                response: "nothing after revision \(reach)")
            let problem = "a watch did not reach revision \(goal) within \(Recorder.waitMax)"
            recorder.report(Violation(property, problem, [cause, silence]))
            throw End.failed
        }
    }

    /// Handles one response, or pauses if there is none. Errors of sending are ignored, because the stream's status
    /// follows its last response.
    private func step() async throws {
        try Task.checkCancellation()
        let start = recorder.now
        do {
            let reader = try await connect()

            // A progress response is for all watches of the stream, so it must not cross the creation of one.
            let mayAsk = isCache && entries.last?.id != nil
            if mayAsk, start - lastProgressRequest >= .milliseconds(100) {
                lastProgressRequest = start
                try? await reader.requestProgress()
            }

            guard let response = try await reader.next(within: .zero) else {
                return try await Task.sleep(for: .milliseconds(10))
            }
            try await take(response)
        } catch let status as RPCStatus {
            let isOutage = await recorder.note(status, of: entries[0].watch.description, since: start)
            guard isOutage else { throw End.failed }
            disconnect()
        }
    }

    private func connect() async throws -> WatchReader {
        if let reader { return reader }

        let channel = try await client.target.channel(client.number)
        let opened = WatchReader(channel.stream(Method(.watch), metadata: CaseContext.watchMetadata))
        reader = opened
        await createNext()
        return opened
    }

    private func createNext() async {
        guard let watch = entries.first(where: { $0.id == nil })?.watch else { return }

        var create = Etcdserverpb_WatchCreateRequest()
        create.key = client.key(watch.keys.first)
        create.rangeEnd = client.end(of: watch.keys)
        create.startRevision = watch.start
        create.prevKv = true
        create.progressNotify = isCache
        try? await reader?.send(create)
    }

    private func take(_ response: Etcdserverpb_WatchResponse) async throws {
        if response.created, let index = entries.firstIndex(where: { $0.id == nil }) {
            entries[index].id = response.watchID
            entries[index].watch.confirmed = recorder.now
            await createNext()
        }

        for index in entries.indices {
            guard let id = entries[index].id, response.isAddressed(to: id) else { continue }

            if response.compactRevision != 0 || response.cancelReason == RecordingClient.compactedText {
                deliver(.compacted, to: index, reach: 0)
                throw End.compacted
            }
            if response.canceled { throw RPCStatus(.cancelled, "the watch was cancelled: \(response.cancelReason)") }

            for event in response.events { deliver(.event(summary(event)), to: index, reach: event.kv.modRevision) }
            if response.isProgress {
                deliver(.progress(response.header.revision), to: index, reach: response.header.revision)
            }
        }
    }

    private func deliver(_ message: History.Delivery.Message, to index: Int, reach: Int64) {
        let watch = entries[index].watch
        entries[index].deliveries.append(History.Delivery(watch: watch, time: recorder.now, message: message))

        let reach = max(entries[index].reach, min(reach, RecordingClient.futureRevision))
        entries[index].reach = reach
        if watch.isWitness { recorder.with { $0.witnessReach = reach } }
    }

    private func summary(_ event: Mvccpb_Event) -> History.Event {
        var summary = History.Event(
            key: client.name(event.kv.key), revision: event.kv.modRevision,
            isCreation: event.type == .put && event.kv.createRevision == event.kv.modRevision)
        if event.type == .put { summary.content = History.Content(event.kv.value) }
        if event.hasPrevKv { summary.previous = History.Content(event.prevKv.value) }
        return summary
    }
}

extension Etcdserverpb_WatchResponse {
    var isProgress: Bool { events.isEmpty && !created && !canceled && compactRevision == 0 && header.revision != 0 }

    /// Returns whether etcd's Go client passes the response to that watch.
    func isAddressed(to id: Int64) -> Bool { watchID == id || (watchID == -1 && isProgress) }
}
