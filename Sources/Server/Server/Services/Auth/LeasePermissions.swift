import MartletLeasing
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletWire

/// Checks what users may do with leases. They need the permissions for the keys that are attached to a lease. Grants
/// need only a user, and revocations are checked when they are applied. Source: etcd's checks. Owner: the event loop.
struct LeasePermissions {
    let authorization: Authorization
    let requests: LoopRequests
    let lessor: Lessor

    /// Checks that the user of a call may renew a lease, and so keep its keys.
    func checkRenewal(_ call: RPCCall, _ lease: LeaseID) throws(RequestError) {
        guard authorization.isEnabled, !authorization.isRoot(call) else { return }
        for key in lessor.keys(of: lease) {
            try key.withUnsafeBytes { (key) throws(RequestError) in try authorization.permitWrite(call, key: key) }
        }
    }

    /// Ends a call with the leader's response, if the call's user may see the response.
    ///
    /// - Parameter check: throws if the user may not see the response. Runs after a linearizable read.
    func end(
        _ call: RPCCall, _ result: Result<Bytes, RPCStatus>,
        check: @escaping (RPCCall, UnsafeRawBufferPointer) throws(RequestError) -> Void
    ) {
        guard case .success(let response) = result, authorization.isEnabled else { return call.end(result) }

        requests.linearize { [authorization] error in
            do throws(RequestError) {
                if let error { throw error }
                if !authorization.isRoot(call) {
                    try response.withUnsafeBytes { (bytes) throws(RequestError) in try check(call, bytes) }
                }
                call.end(result)
            } catch {
                call.fail(RPCStatus(error))
            }
        }
    }

    /// Checks the keys in a `LeaseTimeToLiveResponse`.
    func checkTimeToLive(_ call: RPCCall, _ response: UnsafeRawBufferPointer) throws(RequestError) {
        try forEach(5, in: response) { (key) throws(RequestError) in _ = try authorization.permitRead(call, key: key) }
    }

    /// Checks the keys of all leases in a `LeaseLeasesResponse`.
    func checkLeases(_ call: RPCCall, _ response: UnsafeRawBufferPointer) throws(RequestError) {
        try forEach(2, in: response) { (lease) throws(RequestError) in
            // `LeaseStatus` and `LeaseRevokeRequest` have the ID in the same field, so one decoder reads both.
            guard let id = (try? LeaseRevokeRequest(decoding: lease))?.id else { throw .malformed }
            for key in lessor.keys(of: LeaseID(id)) {
                try key.withUnsafeBytes { (key) throws(RequestError) in _ = try authorization.permitRead(call, key: key)
                }
            }
        }
    }

    /// Calls `body` with each length-delimited field of `message` that has this field number.
    private func forEach(
        _ number: UInt32, in message: UnsafeRawBufferPointer,
        _ body: (UnsafeRawBufferPointer) throws(RequestError) -> Void
    ) throws(RequestError) {
        var elements: [UnsafeRawBufferPointer] = []
        do throws(WireError) {
            var reader = ProtoReader(message)
            while let tag = try reader.nextField() {
                if tag == .bytes(number) { elements.append(try reader.bytes()) } else { try reader.skip(tag) }
            }
        } catch { throw .malformed }

        for element in elements { try body(element) }
    }
}
