import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletWire
import NIOCore

/// One `Election.Observe` stream. Sends the current leader and its value, then each new value and each new leader.
///
/// The stream watches the leader's key. When the key is deleted, the next leader is the oldest key at the revision of
/// the deletion, so even a short-lived leader is reported. Owner: the event loop.
final class ObserveCall: RPCStreamHandler {
    private let call: RPCCall
    private var client: ServiceClient
    /// The call's user, who replaces the token after the first read, because the stream may outlast the token.
    private var user: Principal?
    private var prefix: KeyPrefix?
    private var watch: LocalCall?
    /// The leader's key; nil while the stream waits for the first candidate.
    private var leader: Bytes?

    init(_ call: RPCCall, client: ServiceClient, user: Principal?) {
        self.call = call
        self.user = user
        self.client = client
    }

    func received(message: UnsafeRawBufferPointer) {
        guard let request = try? CampaignRequest(decoding: message) else { return call.fail(RPCStatus(.malformed)) }
        prefix = KeyPrefix(request.name)
        findLeader(at: 0)
    }

    /// - Parameter revision: the revision to read at; 0 for the current revision.
    private func findLeader(at revision: Int64) {
        guard let prefix else { return }

        stop()
        client.leader(prefix, at: revision) { [self] result in
            guard call.isLive else { return }
            switch result {
            case .success(let leader):
                client = client.acting(as: user.take())
                if let response = leader.response { call.send(response.array) }
                watch(leader.key, from: (revision > 0 ? revision : leader.revision) + 1)
            // The history of the election has been compacted.
            case .failure where revision > 0: findLeader(at: 0)
            case .failure(let status): call.fail(status)
            }
        }
    }

    /// Watches the leader's key, or all keys of the election while there is none.
    private func watch(_ leader: Bytes?, from revision: Int64) {
        guard let prefix else { return }

        self.leader = leader
        stop()

        let request = prefix.withBytes { start, end in
            (leader ?? prefix.start).withUnsafeBytes { key in
                var request = WatchCreateRequestView()
                request.key = key
                if leader == nil { request.rangeEnd = end }
                request.startRevision = revision
                return WatchRequestView.create(request).encoded()
            }
        }

        watch = client.open(.watch, [request]) { [self] in readWatch() }
    }

    private func readWatch() {
        while call.isWritable, let part = watch?.next() {
            switch part {
            case .end(let status):
                stop()
                return call.fail(RPCStatus(.unknown, status.message))
            case .message(let bytes, _):
                let isWatchStopped = bytes.withUnsafeReadableBytes { bytes in
                    (try? WatchResponseView(decoding: bytes)).map(read) ?? false
                }
                if isWatchStopped { return }
            }
        }
    }

    /// Handles one watch response. Returns true if the watch was stopped or replaced.
    private func read(_ response: WatchResponseView) -> Bool {
        if response.canceled {
            findLeader(at: 0)
            return true
        }

        for event in response.events {
            guard let keyValue = event.keyValue else { continue }
            if event.isDelete {
                // A deletion changes nothing while there is no leader.
                if leader == nil { continue }
                findLeader(at: keyValue.modRevision)
                return true
            }

            var header = response.header
            header.revision = keyValue.modRevision
            call.send(LeaderResponse(header: header, keyValue: keyValue).encoded().array)

            if leader == nil {
                watch(Bytes(copying: keyValue.key), from: keyValue.modRevision + 1)
                return true
            }
        }
        return false
    }

    // MARK: RPCStreamHandler

    func halfClosed() {}
    func writable() { readWatch() }
    func cancelled() { stop() }

    func shuttingDown() {
        stop()
        call.fail(RPCStatus(.stopped))
    }

    private func stop() {
        watch?.cancel()
        watch = nil
    }
}
