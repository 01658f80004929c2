import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWire

extension Entry {
    /// True if applying this entry takes little time however large the store is: it is small, names single keys, and
    /// reads no record. Kubernetes writes its objects with such entries.
    package var isBrief: Bool {
        guard kind == .normal, payload.count <= 64 << 10 else { return false }
        return payload.withUnsafeBytes { bytes in
            switch (try? InternalRaftRequestView(decoding: bytes))?.body {
            case .put(let body): (try? PutRequestView(decoding: body))?.readsRecord == false
            case .deleteRange(let body): (try? DeleteRangeRequestView(decoding: body))?.rangeEnd.isEmpty == true
            case .txn(let body): (try? TxnRequestView(decoding: body))?.isBrief == true
            default: false
            }
        }
    }

    /// True if applying this entry may read a stored record, and so wait for the disk.
    package var readsRecords: Bool {
        guard kind == .normal else { return false }
        return payload.withUnsafeBytes { bytes in
            switch (try? InternalRaftRequestView(decoding: bytes))?.body {
            case .put(let body): (try? PutRequestView(decoding: body))?.readsRecord == true
            case .txn(let body): (try? TxnRequestView(decoding: body))?.readsRecords == true
            default: false
            }
        }
    }
}

extension PutRequestView {
    fileprivate var readsRecord: Bool { ignoreValue || ignoreLease }
}

extension TxnRequestView {
    fileprivate var readsRecords: Bool {
        compare.contains { $0.readsRecords } || success.contains { $0.readsRecords }
            || failure.contains { $0.readsRecords }
    }

    fileprivate var isBrief: Bool {
        // These are closures because key paths would be resolved at run time here.
        compare.count + success.count + failure.count <= 8
            && compare.allSatisfy { $0.rangeEnd.isEmpty && !$0.readsRecords }
            && success.allSatisfy { $0.isBrief } && failure.allSatisfy { $0.isBrief }
    }
}

extension RequestOpView {
    fileprivate var readsRecords: Bool {
        switch self {
        case .put(let request): request.readsRecord
        case .txn(let nested): nested.readsRecords
        case .range, .deleteRange, .empty: false
        }
    }

    fileprivate var isBrief: Bool {
        switch self {
        case .put(let request): !request.readsRecord
        case .range(let request): request.rangeEnd.isEmpty
        case .deleteRange(let request): request.rangeEnd.isEmpty
        case .txn, .empty: false
        }
    }
}
