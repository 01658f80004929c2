import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletTransport

/// One change of a watched resource.
public enum WatchEvent<Object: Sendable>: Sendable {
    /// An object was created, or existed when a watch without a version began.
    case added(Object)
    /// An object was changed.
    case modified(Object)
    /// An object was deleted. The event has its last state, with the version of the deletion.
    case deleted(Object)
    /// All changes up to this version have been delivered. A later watch may begin here.
    case bookmark(ResourceVersion)
}

extension WatchEvent: Equatable where Object: Equatable {}
extension WatchEvent: Hashable where Object: Hashable {}

extension WatchEvent {
    /// The object that was added, modified or deleted; nil for a bookmark.
    public var object: Object? {
        switch self {
        case .added(let object), .modified(let object), .deleted(let object): object
        case .bookmark: nil
        }
    }
}

extension ObjectCollection {
    /// Watches the objects of one namespace, the objects of all namespaces, or one object.
    ///
    /// ```swift
    /// let list = try await widgets.list()
    /// for try await event in widgets.watch(from: list.resourceVersion) { ... }
    /// ```
    ///
    /// The sequence reconnects by itself. It ends when the task is cancelled, and throws when it cannot continue:
    /// `expired` if the required history has been compacted (HTTP 410 Gone; list again), or `undecodable` for an object
    /// that the codec cannot read. Each iteration starts a watch of its own. ``ObjectWatch/onRetry(_:)`` reports
    /// why it reconnects.
    ///
    /// - Parameters:
    ///   - version: the watch delivers every change after this version. With nil it delivers every existing object as
    ///     `added`, then a bookmark, then the changes.
    ///   - bookmarkInterval: the time between requests for a bookmark. With nil the store decides; it sends a bookmark
    ///     after ten minutes without changes.
    public func watch(
        namespace: String? = nil, name: String? = nil, from version: ResourceVersion? = nil,
        bookmarkInterval: Duration? = nil
    ) -> ObjectWatch<Codec> {
        ObjectWatch(
            collection: self, namespace: namespace, name: name, version: version, bookmarkInterval: bookmarkInterval)
    }
}

/// The changes of a resource, in the order of their versions, each once. Made by `ObjectCollection.watch`.
public struct ObjectWatch<Codec: ObjectCodec>: AsyncSequence, Sendable {
    public typealias Element = WatchEvent<Codec.Object>
    public typealias Failure = ObjectStoreError

    let collection: ObjectCollection<Codec>
    let namespace: String?
    let name: String?
    let version: ResourceVersion?
    let bookmarkInterval: Duration?
    var retryHandler: (@Sendable (ObjectStoreError) -> Void)?

    /// Returns a watch that passes each error to `handler` before it tries again.
    ///
    /// A watch never stops reconnecting, even if a certificate is refused, because the certificate may be renewed. Use
    /// the handler to log the error, or to cancel the task.
    public func onRetry(_ handler: @escaping @Sendable (ObjectStoreError) -> Void) -> ObjectWatch {
        var watch = self
        watch.retryHandler = handler
        return watch
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(watch: self) }

    /// Delivers changes at the reader's speed: a slow reader applies back pressure to the stream.
    public struct AsyncIterator: AsyncIteratorProtocol, Sendable {
        private enum Phase {
            case initial
            case listing(continueToken: String?)
            case watching
            /// The error that ends the sequence, thrown after all pending events.
            case failing(ObjectStoreError)
            case ended
        }

        /// The pauses between attempts to reconnect.
        private static var pauseMin: Duration { .milliseconds(50) }
        private static var pauseMax: Duration { .seconds(2) }
        /// Page size of the initial list.
        private static var pageLimit: Int { 500 }

        private let watch: ObjectWatch
        private var phase = Phase.initial
        private var pending: ArraySlice<Element> = []
        /// The version up to which all changes were delivered or are in `pending`.
        private var revision: Int64 = 0
        private var session: WatchSession?
        private var pause = pauseMin

        init(watch: ObjectWatch) { self.watch = watch }

        public mutating func next() async throws(ObjectStoreError) -> Element? {
            try await next(isolation: nil)
        }

        public mutating func next(
            isolation actor: isolated (any Actor)?
        ) async throws(ObjectStoreError) -> Element? {
            while true {
                if let event = pending.popFirst() { return event }
                if Task.isCancelled { phase = .ended }

                do throws(ObjectStoreError) {
                    switch phase {
                    case .initial: begin()
                    case .listing(let token): try await list(token)
                    case .watching: try await receive()
                    case .failing(let error): throw error
                    case .ended:
                        session = nil
                        return nil
                    }
                } catch {
                    if Task.isCancelled { continue }
                    phase = .ended
                    session = nil
                    throw error
                }
            }
        }

        private mutating func begin() {
            if let version = watch.version {
                revision = version.rawValue
                phase = .watching
            } else {
                phase = .listing(continueToken: nil)
            }
        }

        /// Delivers one page of existing objects. Repeats the request while the store is unreachable.
        private mutating func list(_ token: String?) async throws(ObjectStoreError) {
            do throws(ObjectStoreError) {
                try await listOnce(token)
                pause = Self.pauseMin
            } catch {
                if watch.collection.store.isClosed { throw ObjectStoreError(.cancelled, "the store is closed") }
                guard [.unavailable, .timedOut, .exhausted].contains(error.code) else { throw error }
                await backOff(after: error)
            }
        }

        private mutating func listOnce(_ token: String?) async throws(ObjectStoreError) {
            let objects = watch.collection
            if let name = watch.name {
                let key = try objects.store.layout.key(objects.resource, namespace: watch.namespace, name: name)
                let (record, current) = try await objects.store.storage.get(key)
                if let record { pending.append(.added(try objects.decode(record))) }
                return finishListing(current)
            }

            let page = try await objects.list(
                namespace: watch.namespace, limit: Self.pageLimit, continueToken: token)
            pending = page.items.map { .added($0) }[...]
            if let next = page.continueToken {
                phase = .listing(continueToken: next)
            } else {
                finishListing(page.resourceVersion.rawValue)
            }
        }

        private mutating func finishListing(_ current: Int64) {
            revision = current
            pending.append(.bookmark(ResourceVersion(rawValue: current)))
            phase = .watching
        }

        /// Receives one message, and reopens a broken stream.
        private mutating func receive() async throws(ObjectStoreError) {
            do throws(ClientError) {
                if session == nil { session = try await open() }
                guard let response = try await session?.next() else {
                    // A server that stops ends its streams without a reason.
                    throw ClientError(.unavailable, "the server closed the stream")
                }
                pause = Self.pauseMin
                try enqueueEvents(response)
            } catch {
                session = nil
                if watch.collection.store.isClosed { throw ObjectStoreError(.cancelled, "the store is closed") }
                guard Self.isTemporary(error) else { throw ObjectStoreError(error) }
                await backOff(after: ObjectStoreError(error))
            }
        }

        /// Waits before the next attempt. The caller checks for cancellation.
        private mutating func backOff(after error: ObjectStoreError) async {
            if !Task.isCancelled { watch.retryHandler?(error) }
            try? await Task.pause(for: pause)
            pause = Swift.min(pause * 2, Self.pauseMax)
        }

        private func open() async throws(ClientError) -> WatchSession {
            let objects = watch.collection
            var request = Etcdserverpb_WatchCreateRequest()
            do throws(ObjectStoreError) {
                if let name = watch.name {
                    let key = try objects.store.layout.key(objects.resource, namespace: watch.namespace, name: name)
                    request.key = Data(key.utf8)
                } else {
                    let prefix = try objects.store.layout.prefix(objects.resource, namespace: watch.namespace)
                    request.key = Data(prefix.utf8)
                    request.rangeEnd = Data(KeyRange.prefixEnd(Array(prefix.utf8)))
                }
            } catch {
                throw ClientError(.invalidArgument, error.message)
            }

            request.startRevision = revision + 1
            request.prevKv = true
            request.progressNotify = true
            return WatchSession(
                try await objects.store.storage.client.watch(request, requiresLeader: true),
                bookmarkInterval: watch.bookmarkInterval)
        }

        private mutating func enqueueEvents(_ response: Etcdserverpb_WatchResponse) throws(ClientError) {
            if response.canceled {
                if response.compactRevision > 0 {
                    throw ClientError(
                        .outOfRange, "etcdserver: mvcc: required revision has been compacted")
                }
                let reason = response.cancelReason.isEmpty ? "the watch was cancelled" : response.cancelReason
                // A member without a leader cancels its watches. Another member may serve them.
                throw ClientError(reason.contains("no leader") ? .unavailable : .failedPrecondition, reason)
            }

            if response.created { return }

            // A response without events is a progress notification.
            if response.events.isEmpty {
                guard response.header.revision >= revision else { return }
                revision = response.header.revision
                pending.append(.bookmark(ResourceVersion(rawValue: revision)))
                return
            }

            var events: [Element] = []
            events.reserveCapacity(response.events.count)
            for event in response.events {
                do throws(ObjectStoreError) { events.append(try element(event)) } catch {
                    phase = .failing(error)
                    break
                }
            }

            pending = events[...]
            revision = response.events.last?.kv.modRevision ?? revision
        }

        private func element(_ event: Mvccpb_Event) throws(ObjectStoreError) -> Element {
            let objects = watch.collection
            let key = String(decoding: event.kv.key, as: UTF8.self)
            if event.type == .delete {
                guard event.hasPrevKv else {
                    throw ObjectStoreError(.expired, "the deleted object's last state has been compacted", key: key)
                }
                return .deleted(try objects.decode(key, Array(event.prevKv.value), event.kv.modRevision))
            }

            let object = try objects.decode(key, Array(event.kv.value), event.kv.modRevision)
            return event.kv.createRevision == event.kv.modRevision ? .added(object) : .modified(object)
        }

        /// True if another attempt may succeed.
        private static func isTemporary(_ error: ClientError) -> Bool {
            switch error.code {
            case .unavailable, .unknown, .internal, .cancelled, .deadlineExceeded, .resourceExhausted, .aborted: true
            default: false
            }
        }
    }
}

/// A stream with one watch. It is cancelled when the last reference is released.
private final class WatchSession: Sendable {
    private let stream: EtcdClient.WatchStream
    private let progressRequests: Task<Void, Never>?

    init(_ stream: EtcdClient.WatchStream, bookmarkInterval: Duration?) {
        self.stream = stream
        progressRequests = bookmarkInterval.map { interval in
            Task {
                var request = Etcdserverpb_WatchRequest()
                request.progressRequest = Etcdserverpb_WatchProgressRequest()
                while (try? await Task.pause(for: interval)) != nil {
                    // The reader of the stream reports the error.
                    do { try await stream.send(request) } catch { return }
                }
            }
        }
    }

    deinit {
        progressRequests?.cancel()
        stream.cancel()
    }

    func next() async throws(ClientError) -> Etcdserverpb_WatchResponse? {
        var iterator = stream.makeAsyncIterator()
        return try await iterator.nextMessage()
    }
}
