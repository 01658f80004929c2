import MartletEtcdAPI

/// The known differences between etcd 3.5.1, which the tests compare with, and etcd 3.7, whose behaviour Martlet has.
enum KnownDeviation {
    /// True if the difference between the responses to `operation` is a known one.
    static func explains(_ operation: Operation, etcd: Response, martlet: Response) -> Bool {
        switch operation {
        // `hash_revision` exists since etcd 3.6. Since then, compacted revisions can be hashed, too.
        case .hashKV(let revision):
            without("hash_revision", martlet) == without("hash_revision", etcd)
                || etcd == compacted && (martlet.text + "\n").contains("hash_revision: \(revision)\n")
        // Since etcd 3.7, `keys_only` responses come from the index, which has no leases.
        case .range(let request) where request.keysOnly: without("lease:", martlet) == without("lease:", etcd)
        case .txn where operation.description.contains("keys_only: true"):
            without("lease:", martlet) == without("lease:", etcd) || comesFromOrder(etcd: etcd, martlet: martlet)
        case .txn: comesFromOrder(etcd: etcd, martlet: martlet)
        default: false
        }
    }

    /// A transaction with several errors may report a different one. Since etcd 3.6 a put checks its lease before its
    /// key, and operations are checked in their order. Version 3.5 checks all puts before all ranges.
    private static func comesFromOrder(etcd: Response, martlet: Response) -> Bool {
        etcd == keyNotFound && martlet == leaseNotFound
            || [keyNotFound, leaseNotFound].contains(etcd) && [compacted, future].contains(martlet)
    }

    private static let keyNotFound = Response.failure(code: 3, message: "etcdserver: key not found")
    private static let leaseNotFound = Response.failure(code: 5, message: "etcdserver: requested lease not found")

    private static let compacted = Response.failure(
        code: 11, message: "etcdserver: mvcc: required revision has been compacted")

    private static let future = Response.failure(
        code: 11, message: "etcdserver: mvcc: required revision is a future revision")

    /// The response without the lines of a field.
    private static func without(_ field: String, _ answer: Response) -> Response {
        guard case .reply(let revision, let text) = answer else { return answer }
        let lines = text.split(separator: "\n").filter { !$0.contains(field) }
        return .reply(revision: revision, text: lines.joined(separator: "\n"))
    }
}

extension Response {
    fileprivate var text: String {
        switch self {
        case .reply(_, let text): text
        case .failure(_, let message): message
        }
    }
}
