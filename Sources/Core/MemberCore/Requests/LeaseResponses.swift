package import MartletLeasing
package import MartletPrimitives
package import MartletStateMachine
package import MartletWire

/// Handles requests about leases on the leader, which alone knows their deadlines.
///
/// Each request has two steps, with a linearizable read between them. The read proves that this member still leads. It
/// also waits until all acknowledged writes are applied here. With a slow disk, the leader may apply a grant or a
/// revocation later than the member that acknowledged it.
///
/// Run by the leader's event loop, and by the simulator.
package struct LeaseResponses {
    package let lessor: Lessor

    package init(lessor: Lessor) { self.lessor = lessor }

    /// The step before the read.
    ///
    /// Leases that are to be renewed do not run out while the read is under way.
    ///
    /// - Parameters:
    ///   - isCorrupt: true if this leader is corrupt. It is about to hand over, so the next leader should respond.
    ///   - isAlone: true if the read completes at once (`RequestPath.servesReadsLocally`).
    package func begin(
        _ request: LeaderRequest, _ body: Bytes, isCorrupt: Bool, isAlone: Bool, now: UInt64
    ) throws(RequestError) {
        if isCorrupt { throw .notLeader }
        guard request == .leaseRenew else { return }
        guard let ids = LeaderRequest.unpack(body) else { throw .malformed }
        if !isAlone { lessor.prolong(ids.map { LeaseID($0) }, now: now) }
    }

    /// The step after the read.
    ///
    /// - Throws: `.notLeader` when this member has ceased to lead since `begin`, or does not know all leases yet.
    package func finish(
        _ request: LeaderRequest, _ body: Bytes, header: ResponseHeader, now: UInt64
    ) throws(RequestError) -> Bytes {
        switch request {
        case .leaseRenew: try renew(body, now: now)
        case .leaseTimeToLive: try timeToLive(body, header: header, now: now)
        case .leaseLeases:
            LeaseLeasesResponse(header: header, leases: lessor.leases().map { LeaseStatus(id: $0.rawValue) }).encoded()
        case .memberAdd, .memberRemove, .memberUpdate, .memberPromote, .memberJoin:
            invariantFailed("a change of the membership is not a lease request")
        }
    }

    /// True if a renewal waits for a proposal of the replica, which may be resting (`ReplicaTurn.wakeTime`).
    package var needsReplica: Bool { lessor.hasCancellations }

    /// Renews leases after the read has confirmed this leader. A later leader cannot end them early, because it counts
    /// the full TTL from its election.
    private func renew(_ body: Bytes, now: UInt64) throws(RequestError) -> Bytes {
        guard let ids = LeaderRequest.unpack(body) else { throw .malformed }

        var ttls: [Int64] = []
        ttls.reserveCapacity(ids.count)
        for id in ids {
            do throws(LeaseError) {
                switch try lessor.renew(id: LeaseID(id), now: now) {
                case .renewed(let seconds): ttls.append(seconds)
                case .pending: ttls.append(LeaderRequest.pendingRenewal)
                }
            } catch {
                guard error == .notFound else { throw .notLeader }
                ttls.append(0)
            }
        }
        return LeaderRequest.pack(ttls)
    }

    private func timeToLive(_ body: Bytes, header: ResponseHeader, now: UInt64) throws(RequestError) -> Bytes {
        guard
            let request = try? body.withUnsafeBytes({ (bytes) throws(WireError) in
                try LeaseTimeToLiveRequest(decoding: bytes)
            })
        else { throw .malformed }

        let id = LeaseID(request.id)
        var response = LeaseTimeToLiveResponse(
            header: header, id: request.id, timeToLiveSeconds: -1, grantedSeconds: 0, keys: [])
        do throws(LeaseError) {
            let lease = try lessor.timeToLive(id: id, now: now)
            response.timeToLiveSeconds = lease.remainingSeconds
            response.grantedSeconds = lease.grantedSeconds
            if request.keys { response.keys = lessor.keys(of: id) }
        } catch {
            guard error == .notFound else { throw .notLeader }
        }
        return response.encoded()
    }
}
