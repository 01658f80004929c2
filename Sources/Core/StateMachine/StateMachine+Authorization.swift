import MartletAuth
import MartletLeasing
import MartletPrimitives
import MartletWire

/// Checks the user of a request when the request is applied, because users and roles may have changed since it was
/// made. Called only while authentication is enabled. Source: etcd's checks.
extension StateMachine {
    func authorize(_ body: InternalRaftRequestView.Body, by caller: Caller) throws(ApplyFailure) {
        switch body {
        case .put(let bytes):
            let request = try decoding { () throws(WireError) in try PutRequestView(decoding: bytes) }
            try authorize(request, by: caller)
        case .deleteRange(let bytes):
            let request = try decoding { () throws(WireError) in try DeleteRangeRequestView(decoding: bytes) }
            try authorize(request, by: caller)
        case .txn(let bytes):
            let request = try decoding { () throws(WireError) in try TxnRequestView(decoding: bytes) }
            try authorize(request, by: caller)
        case .leaseRevoke(let bytes):
            let request = try decoding { () throws(WireError) in try LeaseRevokeRequest(decoding: bytes) }
            try authorizeKeys(of: LeaseID(request.id), by: caller)
        case .compaction, .alarm:
            // Members compact and raise alarms without a user.
            if caller != .anonymous {
                try permitting { () throws(AuthError) in try authorizer.checkRoot(caller) }
            }
        case .none, .range, .leaseGrant, .leaseCheckpoint, .clusterVersionSet, .clusterMemberAttrSet, .downgradeInfoSet,
            .other:
            break
        }
    }

    private func authorize(_ request: PutRequestView, by caller: Caller) throws(ApplyFailure) {
        try permitting { () throws(AuthError) in try authorizer.checkWrite(caller, key: request.key) }

        // Attaching a key to a lease needs the same permission as revoking the lease.
        if request.lease != 0 {
            try permitting { () throws(AuthError) in
                try authorizer.checkAttaching(caller, to: request.lease) { lessor.keys(of: LeaseID(request.lease)) }
            }
        }

        if request.prevKv {
            try permitting { () throws(AuthError) in try authorizer.checkRead(caller, key: request.key) }
        }
    }

    private func authorize(_ request: DeleteRangeRequestView, by caller: Caller) throws(ApplyFailure) {
        try permitting { () throws(AuthError) in
            try authorizer.checkWrite(caller, key: request.key, end: request.rangeEnd)
            if request.prevKv { try authorizer.checkRead(caller, key: request.key, end: request.rangeEnd) }
        }
    }

    /// Checks both branches, whichever will run.
    private func authorize(_ request: TxnRequestView, by caller: Caller) throws(ApplyFailure) {
        for compare in request.compare {
            try permitting { () throws(AuthError) in
                try authorizer.checkRead(caller, key: compare.key, end: compare.rangeEnd)
            }
        }

        for operation in request.success + request.failure {
            switch operation {
            case .range(let range):
                try permitting { () throws(AuthError) in
                    try authorizer.checkRead(caller, key: range.key, end: range.rangeEnd)
                }
            case .put(let put): try authorize(put, by: caller)
            case .deleteRange(let delete): try authorize(delete, by: caller)
            case .txn(let nested): try authorize(nested, by: caller)
            case .empty: break
            }
        }
    }

    /// Checks that `caller` may write all keys of a lease, because revoking the lease deletes them.
    private func authorizeKeys(of lease: LeaseID, by caller: Caller) throws(ApplyFailure) {
        let isRoot = (try? authorizer.checkRoot(caller)) != nil
        if isRoot { return }

        for key in lessor.keys(of: lease) {
            try permitting { () throws(AuthError) in
                try key.withUnsafeBytes { (key) throws(AuthError) in try authorizer.checkWrite(caller, key: key) }
            }
        }
    }
}
