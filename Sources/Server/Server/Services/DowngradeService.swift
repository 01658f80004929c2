import Logging
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletWire

/// `Maintenance.Downgrade`. A downgrade lowers the version of the cluster and of its snapshots, until it is cancelled.
/// The member's files stay as they are, because their format does not depend on the version of the API. Source:
/// docs/internals/etcd-behaviour.md, section 1.5.
///
/// Owner: the event loop.
struct DowngradeService {
    let requests: LoopRequests
    let headers: ResponseHeaders
    let version: ClusterVersion
    let logger: Logger

    func downgrade(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        guard let request = try? DowngradeRequest(decoding: message) else { return call.fail(RPCStatus(.malformed)) }
        guard let action = DowngradeRequest.Action(rawValue: request.action) else {
            return call.fail(RPCStatus(.unknownMethod))
        }

        let target = MinorVersion(request.version)
        guard target != nil || action == .cancel else { return call.fail(RPCStatus(.malformedDowngradeTarget)) }

        requests.linearize { error in
            if let error { return call.fail(RPCStatus(error)) }
            let current = version.current
            let activeTarget = version.downgradeTarget
            if action == .cancel {
                return activeTarget == nil ? reply(call, current) : change(call, from: current, target: nil)
            }

            guard target == current.previous || target == activeTarget else {
                return call.fail(RPCStatus(.invalidDowngradeTarget))
            }
            guard activeTarget == nil else { return call.fail(RPCStatus(.downgradeInProgress)) }
            if action == .enable { change(call, from: current, target: target) } else { reply(call, current) }
        }
    }

    /// Enables a downgrade, or cancels it if `target` is nil.
    private func change(_ call: RPCCall, from old: MinorVersion, target: MinorVersion?) {
        let info = DowngradeInfo(enabled: target != nil, targetVersion: target?.full ?? "")
        requests.propose(fieldNumber: InternalRaftRequest.FieldNumber.downgradeInfoSet, body: info.encoded()) {
            result in
            if case .failure(let error) = result { return call.fail(RPCStatus(error)) }
            logger.info(
                "updated cluster version", metadata: ["from": "\(old.short)", "to": "\(version.current.short)"])
            reply(call, old)
        }
    }

    /// The response has the version from before the call.
    private func reply(_ call: RPCCall, _ version: MinorVersion) {
        call.reply(DowngradeResponse(header: headers.current, version: version.short).encoded())
    }
}
