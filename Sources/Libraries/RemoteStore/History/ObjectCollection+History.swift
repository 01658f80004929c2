import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletTransport

extension ObjectCollection {
    /// The versions of an object since the store's last compaction, also across deletions.
    ///
    /// For an object that does not exist now, the user must be allowed to read all keys. Throws `expired` if the store
    /// compacts its history during the call, which can then be repeated.
    public func history(_ name: String, namespace: String? = nil) async throws(ObjectStoreError) -> ObjectHistory {
        let key = try store.key(resource, namespace: namespace, name: name)
        var versions: [ObjectVersion] = []
        let revisions = try await store.storage.forEachVersion(of: key) { versions.append($0) }
        return ObjectHistory(key: key, resource: resource, parts: [ObjectHistory.Part(versions, in: revisions)])
    }
}

extension StorageClient {
    /// Passes on the versions of a key, the oldest first. Returns the revisions that they cover.
    package func forEachVersion(of key: String, _ body: (ObjectVersion) -> Void) async throws(ObjectStoreError)
        -> ClosedRange<Int64>
    {
        let oldest = try await oldestRevision(of: key)
        let (current, newest) = try await get(key)

        if let first = try await get(key, revision: oldest).record {
            body(ObjectVersion(revision: first.modRevision, createRevision: first.createRevision, bytes: first.value))
        }

        // The watch needs a last event to stop at, because the progress reports of older versions of etcd can overtake
        // the events. The last event of a missing key is unknown, but among all keys every revision has one.
        let last = current?.modRevision ?? newest
        guard last > oldest else { return oldest...max(oldest, newest) }

        var reached = oldest
        let compacted = try await watch(current == nil ? nil : key, from: oldest + 1) { response in
            for event in response.events {
                reached = event.kv.modRevision
                guard reached <= last, event.kv.key.elementsEqual(key.utf8) else { continue }

                let bytes = event.type == .delete ? nil : Array(event.kv.value)
                body(ObjectVersion(revision: reached, createRevision: event.kv.createRevision, bytes: bytes))
            }
            return reached < last || response.fragment
        }
        guard compacted == nil else {
            throw ObjectStoreError(.expired, "the history was compacted while it was read: try again", key: key)
        }
        return oldest...newest
    }

    /// The oldest revision whose state can be read. The server reports it only when it refuses a watch of an older one.
    private func oldestRevision(of key: String) async throws(ObjectStoreError) -> Int64 {
        do throws(ObjectStoreError) {
            _ = try await get(key, revision: 1)
            return 1
        } catch {
            guard error.code == .expired, let oldest = try await watch(key, from: 1, while: { $0.created }) else {
                throw error
            }
            return oldest
        }
    }

    /// Watches a key, or all keys for nil. Returns the revision of the compaction if that prevents the watch.
    private func watch(_ key: String?, from revision: Int64, while needsMore: (Etcdserverpb_WatchResponse) -> Bool)
        async throws(ObjectStoreError) -> Int64?
    {
        var request = Etcdserverpb_WatchCreateRequest()
        request.key = key.map { Data($0.utf8) } ?? Data([0])
        if key == nil { request.rangeEnd = Data([0]) }
        request.startRevision = revision
        request.fragment = true

        do throws(ClientError) {
            let stream = try await client.watch(request, requiresLeader: true)
            defer { stream.cancel() }

            var responses = stream.makeAsyncIterator()
            while let response = try await responses.nextMessage() {
                if response.compactRevision > 0 { return response.compactRevision }
                if response.cancelReason.contains("permission denied") {
                    throw ClientError(
                        .permissionDenied, "the history of a missing object needs the right to read all keys")
                }
                if response.canceled { throw ClientError(.unavailable, response.cancelReason) }
                guard needsMore(response) else { return nil }
            }
            throw ClientError(.unavailable, "the server closed the stream")
        } catch {
            throw ObjectStoreError(error, key: key)
        }
    }
}
