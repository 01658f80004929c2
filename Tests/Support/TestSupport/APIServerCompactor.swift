import Foundation
package import MartletClient
import MartletEtcdAPI

/// Compacts like Kubernetes' API servers, which do this every five minutes. Source:
/// docs/internals/kubernetes-contract.md; etcd3/compact.go.
package struct APIServerCompactor {
    private var version: Int64 = 0
    private var revision: Int64 = 0

    package init() {}

    /// One round: agrees with the other API servers in a transaction, and compacts up to the revision of the previous
    /// round.
    package mutating func round(_ client: EtcdClient) async throws {
        var compare = Etcdserverpb_Compare()
        compare.key = Data("compact_rev_key".utf8)
        compare.target = .version
        compare.version = version

        var put = Etcdserverpb_RequestOp()
        put.requestPut.key = compare.key
        put.requestPut.value = Data("\(revision)".utf8)
        var get = Etcdserverpb_RequestOp()
        get.requestRange.key = compare.key

        var request = Etcdserverpb_TxnRequest()
        request.compare = [compare]
        request.success = [put]
        request.failure = [get]
        let answer = try await client.txn(request)

        let before = revision
        revision = answer.header.revision
        guard answer.succeeded else {
            version = answer.responses[0].responseRange.kvs[0].version
            return
        }

        version += 1
        guard before != 0 else { return }
        do {
            try await client.compact(before)
        } catch let error as ClientError {
            // The store may have compacted early. An API server logs that, and goes on.
            guard error.message.hasSuffix("has been compacted") else { throw error }
        }
    }
}
