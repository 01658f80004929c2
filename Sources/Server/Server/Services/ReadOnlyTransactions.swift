import MartletMVCC
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletWire
import Synchronization

/// Serves transactions without writes from the published state, like ranges. Owner: the event loop.
struct ReadOnlyTransactions {
    let stateMachine: StateMachine
    let authorization: Authorization
    let applied: AppliedStatus
    let headers: ResponseHeaders
    let reads: LoopReads
    let pinned: PinnedResponses
    let work: LongWork

    func respond(_ call: RPCCall, _ request: Bytes) {
        let permit: Authorization.ReadPermit?
        do throws(RequestError) { permit = try self.permit(call, request) } catch { return call.fail(RPCStatus(error)) }

        let stateMachine = stateMachine
        let header = headers.current
        do throws(StoreError) {
            reply(call, try stateMachine.readOnlyTxn(request, header: header, with: reads.reader), permit)
        } catch {
            guard case .wouldBlock(let scope) = error else { return call.fail(RPCStatus(reads.refusal(error))) }
            reads.run(scope, while: { call.isLive }) { (reader) throws(StoreError) -> ApplyOutcome in
                try stateMachine.readOnlyTxn(request, header: header, with: reader)
            } then: { result in
                switch result {
                case .success(let outcome): reply(call, outcome, permit)
                case .failure(let error): call.fail(RPCStatus(error))
                }
            }
        }
    }

    /// Checks that the call's user may read the keys of all compares and of both branches. Returns the first permit.
    private func permit(_ call: RPCCall, _ request: Bytes) throws(RequestError) -> Authorization.ReadPermit? {
        // An invalid token is refused even if the transaction names no key.
        _ = try authorization.caller(of: call)
        // The alarm can be raised while the read waits for its index.
        if applied.isCorrupt.load(ordering: .relaxed) { throw .corrupt }

        return try request.withUnsafeBytes { (bytes) throws(RequestError) -> Authorization.ReadPermit? in
            guard let view = try? TxnRequestView(decoding: bytes) else { throw .malformed }
            var first: Authorization.ReadPermit?
            try permit(call, view, &first)
            return first
        }
    }

    private func permit(
        _ call: RPCCall, _ request: TxnRequestView, _ first: inout Authorization.ReadPermit?
    ) throws(RequestError) {
        for compare in request.compare {
            let permit = try authorization.permitRead(call, key: compare.key, end: compare.rangeEnd)
            first = first ?? permit
        }

        for operation in request.success + request.failure {
            if case .txn(let nested) = operation { try permit(call, nested, &first) }
            guard case .range(let range) = operation else { continue }
            let permit = try authorization.permitRead(call, key: range.key, end: range.rangeEnd)
            first = first ?? permit
        }
    }

    private func reply(_ call: RPCCall, _ outcome: ApplyOutcome, _ permit: Authorization.ReadPermit?) {
        // The transaction has fixed its revision.
        do throws(RequestError) { if let permit { try authorization.confirm(permit) } } catch {
            return call.fail(RPCStatus(error))
        }

        switch outcome {
        case .response(let bytes): call.reply(bytes)
        case .deferred(let response): call.reply(ResponseReading(response, with: reads.reader), pinned, work, reads)
        case .refused(let error): call.fail(RPCStatus(error))
        case .nothing: invariantFailed("a transaction has no outcome")
        }
    }
}
