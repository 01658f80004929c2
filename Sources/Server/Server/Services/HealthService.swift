import MartletPrimitives
import MartletTransport
import MartletWire
import Synchronization

/// `grpc.health.v1.Health`. Owner: the event loop.
final class HealthService {
    /// `HealthCheckResponse.ServingStatus`.
    private static let serving: UInt64 = 1
    private static let notServing: UInt64 = 2
    private static let serviceUnknown: UInt64 = 3

    private let inboxes: Inboxes
    private let applied: AppliedStatus
    private let disks: DiskStatus
    /// The feature gate StopGRPCServiceOnDefrag.
    private let pausesForDefragment: Bool
    private var watches: [ObjectIdentifier: HealthWatch] = [:]

    init(inboxes: Inboxes, applied: AppliedStatus, disks: DiskStatus, pausesForDefragment: Bool) {
        self.inboxes = inboxes
        self.applied = applied
        self.disks = disks
        self.pausesForDefragment = pausesForDefragment
    }

    func check(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        guard Self.asksForServer(message) else { return call.fail(RPCStatus(.notFound, "unknown service")) }
        send(call, of: health)
        call.finish()
    }

    func watch(_ call: RPCCall) -> any RPCStreamHandler {
        let watch = HealthWatch(call: call, service: self)
        watches[ObjectIdentifier(watch)] = watch
        return watch
    }

    fileprivate func forget(_ watch: HealthWatch) { watches[ObjectIdentifier(watch)] = nil }

    /// Notifies open watches if the member's health has changed. Called several times a second.
    func tick() { for watch in Array(watches.values) { watch.sendIfChanged() } }

    /// A joined member is healthy during elections too, because the other members have no leader either. etcd does the
    /// same.
    private var health: UInt64 {
        if pausesForDefragment, disks.isDefragmenting.load(ordering: .relaxed) { return Self.notServing }

        let serves = !inboxes.isStopping.load(ordering: .relaxed) && !applied.isCorrupt.load(ordering: .relaxed)
        return serves ? Self.serving : Self.notServing
    }

    /// The status for a watcher. For an unknown service the stream stays open, because the service may appear later.
    fileprivate func health(asked message: UnsafeRawBufferPointer) -> UInt64 {
        Self.asksForServer(message) ? health : Self.serviceUnknown
    }

    fileprivate func send(_ call: RPCCall, of status: UInt64) {
        call.send(size: ProtoSize.uint64(1, status)) { buffer in
            var writer = ProtoWriter(buffer)
            writer.uint64(1, status)
        }
    }

    /// Returns whether a `HealthCheckRequest` asks for the whole server. Single services have no status.
    private static func asksForServer(_ message: UnsafeRawBufferPointer) -> Bool {
        var reader = ProtoReader(message)
        while let tag = try? reader.nextField() {
            if tag == .bytes(1) { return (try? reader.bytes())?.count == 0 }
            if (try? reader.skip(tag)) == nil { return false }
        }
        return true
    }
}

/// One `Health.Watch` stream. Sends the current status and each change of it, until one side ends the stream.
private final class HealthWatch: RPCStreamHandler {
    private let call: RPCCall
    private let service: HealthService
    private var request: Bytes?
    private var sentStatus: UInt64?

    init(call: RPCCall, service: HealthService) {
        self.call = call
        self.service = service
    }

    func received(message: UnsafeRawBufferPointer) {
        request = Bytes(copying: message)
        sendIfChanged()
    }

    /// Sends the status if it differs from the last one sent.
    fileprivate func sendIfChanged() {
        guard let request, call.isLive else { return }
        let status = request.withUnsafeBytes { service.health(asked: $0) }
        guard status != sentStatus else { return }

        sentStatus = status
        service.send(call, of: status)
    }

    func halfClosed() {}
    func cancelled() { service.forget(self) }

    func shuttingDown() {
        sendIfChanged()
        service.forget(self)
        call.finish()
    }
}
