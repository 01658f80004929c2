import MartletIOInterfaces
import MartletLeasing
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletWire
import NIOCore
import Synchronization

/// `etcdserverpb.Lease`. Proposes grants and revocations. The leader serves keep-alives and time-to-live requests.
///
/// Owner: the event loop.
final class LeaseService {
    private let requests: LoopRequests
    private let leader: LeaderRequests
    private let admission: WriteAdmission
    private let permissions: LeasePermissions
    private let headers: ResponseHeaders

    init(
        requests: LoopRequests, leader: LeaderRequests, admission: WriteAdmission, permissions: LeasePermissions,
        headers: ResponseHeaders
    ) {
        self.requests = requests
        self.leader = leader
        self.admission = admission
        self.permissions = permissions
        self.headers = headers
    }

    func grant(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        do throws(RequestError) {
            guard var request = try? LeaseGrantRequest(decoding: message) else { throw .malformed }
            // The API server takes a new lease, of a few seconds, for each renewal of its address.
            guard admission.admits(call, growth: SpaceQuota.leaseCostBytes, need: { _ in .history }) else { return }

            if request.id == 0 {
                // Every member must grant the same lease, so its ID is chosen before the request goes into the log.
                request.id = Int64(bitPattern: requests.makeID() & 0x7fff_ffff_ffff_ffff)
            }

            request.encoded().withUnsafeBytes {
                requests.propose(call, fieldNumber: InternalRaftRequest.FieldNumber.leaseGrant, body: $0)
            }
        } catch {
            call.fail(RPCStatus(error))
        }
    }

    func revoke(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        requests.propose(call, fieldNumber: InternalRaftRequest.FieldNumber.leaseRevoke, body: message)
    }

    func timeToLive(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        leader.send(.leaseTimeToLive, Bytes(copying: message)) { [permissions] in
            permissions.end(call, $0, check: permissions.checkTimeToLive)
        }
    }

    func leases(_ call: RPCCall) {
        leader.send(.leaseLeases, Bytes()) { [permissions] in permissions.end(call, $0, check: permissions.checkLeases)
        }
    }

    func keepAlive(_ call: RPCCall) -> any RPCStreamHandler {
        KeepAliveCall(call: call, leader: leader, permissions: permissions, headers: headers)
    }
}

extension RPCCall {
    /// Ends a unary call with the bytes of a response, or with an error.
    func end(_ result: Result<Bytes, RPCStatus>) {
        switch result {
        case .success(let bytes): reply(bytes)
        case .failure(let status): fail(status)
        }
    }
}

/// One `Lease.LeaseKeepAlive` stream. Responses have the order of the requests. Requests that arrive while others wait
/// for the leader are sent to it together. Owner: the event loop.
private final class KeepAliveCall: RPCStreamHandler {
    /// The time after which the leader is asked again about a renewal that is still pending.
    private static let retryMilliseconds: Int64 = 50
    /// The limit of waiting requests. Beyond it, flow control stops the client.
    private static let waitingMax = 1024

    private let call: RPCCall
    private let leader: LeaderRequests
    private let permissions: LeasePermissions
    private let headers: ResponseHeaders
    /// The IDs of the leases whose renewals have no response yet.
    private var waiting: [Int64] = []
    private var isRenewing = false
    private var isHalfClosed = false

    init(call: RPCCall, leader: LeaderRequests, permissions: LeasePermissions, headers: ResponseHeaders) {
        self.call = call
        self.leader = leader
        self.permissions = permissions
        self.headers = headers
    }

    func received(message: UnsafeRawBufferPointer) {
        guard let request = try? LeaseKeepAliveRequest(decoding: message) else {
            return call.fail(RPCStatus(.malformed))
        }
        do throws(RequestError) { try permissions.checkRenewal(call, LeaseID(request.id)) } catch {
            return call.fail(RPCStatus(error))
        }

        waiting.append(request.id)
        if !hasRoom { call.pauseReceiving() }
        renewWaiting()
    }

    /// True if the client may send more requests. False while too many wait, or while the client does not read the
    /// responses.
    private var hasRoom: Bool { waiting.count < Self.waitingMax && call.isWritable }

    func writable() { resumeIfPossible() }

    private func resumeIfPossible() {
        if hasRoom, call.isReceivingPaused { call.resumeReceiving() }
    }

    private func renewWaiting() {
        guard !isRenewing, !waiting.isEmpty, call.isLive else { return }

        isRenewing = true
        let ids = waiting
        leader.send(.leaseRenew, LeaderRequest.pack(ids)) { [self] result in
            isRenewing = false
            guard call.isLive else { return }
            switch result {
            case .failure(let status): call.fail(status)
            case .success(let bytes): respond(ids, LeaderRequest.unpack(bytes) ?? [])
            }
        }
    }

    private func respond(_ ids: [Int64], _ timesToLive: [Int64]) {
        var respondedCount = 0
        for (id, seconds) in zip(ids, timesToLive) {
            // A renewal is pending while the lease's revocation, or the cancellation of its checkpoint, goes through
            // the log. Later renewals wait too, because the responses must keep their order.
            if seconds == LeaderRequest.pendingRenewal { break }
            respondedCount += 1
            let response = LeaseKeepAliveResponse(header: headers.current, id: id, timeToLiveSeconds: seconds)
            call.send(response.encoded().array)
        }

        waiting.removeFirst(respondedCount)
        resumeIfPossible()

        if waiting.isEmpty {
            if isHalfClosed { call.finish() }
        } else if respondedCount == ids.count {
            renewWaiting()
        } else {
            call.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(Self.retryMilliseconds)) { [self] in
                renewWaiting()
            }
        }
    }

    func halfClosed() {
        isHalfClosed = true
        if waiting.isEmpty { call.finish() }
    }

    func cancelled() { waiting = [] }
    func shuttingDown() { call.fail(RPCStatus(.stopped)) }
}
