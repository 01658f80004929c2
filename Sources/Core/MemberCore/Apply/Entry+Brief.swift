import Primitives
import RaftCore
import Wire

extension Entry {
    /// True if applying this entry takes little time however large the store is: it is small, and names single keys.
    /// Kubernetes writes its objects with such entries.
    package var isBrief: Bool {
        guard kind == .normal, payload.count <= 64 << 10 else { return false }
        return payload.withUnsafeBytes { bytes in
            switch (try? InternalRaftRequestView(decoding: bytes))?.body {
            case .put: true
            case .deleteRange(let body): (try? DeleteRangeRequestView(decoding: body))?.rangeEnd.isEmpty == true
            case .txn(let body): (try? TxnRequestView(decoding: body))?.isBrief == true
            default: false
            }
        }
    }
}

extension TxnRequestView {
    fileprivate var isBrief: Bool {
        // Key paths would be resolved at run time here.
        compare.count + success.count + failure.count <= 8 && compare.allSatisfy { $0.rangeEnd.isEmpty }
            && success.allSatisfy { $0.isBrief } && failure.allSatisfy { $0.isBrief }
    }
}

extension RequestOpView {
    fileprivate var isBrief: Bool {
        switch self {
        case .put: true
        case .range(let request): request.rangeEnd.isEmpty
        case .deleteRange(let request): request.rangeEnd.isEmpty
        case .txn, .empty: false
        }
    }
}
