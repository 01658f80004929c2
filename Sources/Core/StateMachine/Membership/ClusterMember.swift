// The members of a cluster: their addresses, the IDs derived from them, and how a member is stored. These are pure
// values. The state machine owns the table of members, and changes it only when it applies log entries.

package import MartletPrimitives

/// One member of the cluster.
package struct ClusterMember: Sendable, Equatable {
    /// What a member is for. It is set when the member is added. The numbers are stored.
    package enum Role: UInt64, Sendable {
        /// The member serves clients, and may lead.
        case server = 0
        /// The member votes and keeps all data, and leads only until a server can. It runs on a host with the package.
        case storeOnlyHost = 1
        /// Like `storeOnlyHost`, but it runs in a container. The two differ only in the advice that messages give.
        case storeOnlyContainer = 2
    }

    package var id: MemberID
    /// The member's name; empty until the member has started and published itself.
    package var name: String
    package var peerURLs: [String]
    /// The member's client URLs; empty until the member has published itself.
    package var clientURLs: [String]
    package var isLearner: Bool
    /// The SHA-256 of the public key by which peers admit the member; empty unless the cluster has a CA of its own.
    package var key: [UInt8] = []
    package var role: Role = .server

    package var isStoreOnly: Bool { role != .server }

    package init(id: MemberID, name: String, peerURLs: [String], clientURLs: [String] = [], isLearner: Bool = false) {
        self.id = id
        self.name = name
        self.peerURLs = peerURLs
        self.clientURLs = clientURLs
        self.isLearner = isLearner
    }
}

/// Derives IDs from a bootstrap configuration as etcd does: the first eight bytes, big-endian, of a SHA-1.
package enum ClusterIdentity {
    /// A SHA-1 function. The caller passes it in, so that this module needs no cryptography library.
    package typealias SHA1 = (_ bytes: [UInt8]) -> [UInt8]

    /// The ID of a bootstrap member, from its peer URLs, sorted and joined without separator, and the token.
    package static func memberID(peerURLs: [String], token: String, sha1: SHA1) -> MemberID {
        let text = peerURLs.sorted().joined() + token
        return MemberID(leadingInteger(of: sha1(Array(text.utf8))))
    }

    /// The ID of the cluster, from the IDs of its members in ascending order, as eight big-endian bytes each.
    package static func clusterID(members: [MemberID], sha1: SHA1) -> UInt64 {
        var bytes: [UInt8] = []
        for id in members.sorted() {
            for shift in stride(from: 56, through: 0, by: -8) {
                bytes.append(UInt8(truncatingIfNeeded: id.rawValue >> UInt64(shift)))
            }
        }
        return leadingInteger(of: sha1(bytes))
    }

    private static func leadingInteger(of digest: [UInt8]) -> UInt64 {
        digest.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }
}
