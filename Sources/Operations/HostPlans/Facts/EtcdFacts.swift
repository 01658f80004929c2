import MartletPrimitives

/// The embedded etcd of this host's k3s.
package struct EtcdFacts: Sendable {
    /// Whether the member that the files describe is this host's.
    package enum Ownership: Sendable {
        case here
        /// Another host responds as this member, so this disk is a copy.
        case elsewhere
        /// This host lacks the member's address, and nothing responds there. It has moved, or its disk is a copy.
        case unknown
    }

    /// The reason why neither etcd nor its files could be read; nil if one of them could.
    package var problem: String?
    /// True if a majority has confirmed the members.
    package var hasQuorum = false
    package var ownID: UInt64 = 0
    /// The address at which the other members reach this one; nil if it is unknown.
    package var ownAddress: String?
    package var whereabouts = Ownership.here
    package var others: [StoreFacts.Member] = []
    /// True if the cluster has removed this member.
    package var isRemoved = false
    /// The other members that do not serve a linearizable read.
    package var silent: [UInt64] = []
    /// The other members that are `silent`, or whose peer port accepts no connection from this host.
    package var unreached: [UInt64] = []
    package var alarms: [String] = []
    /// A mount point at or below the directory `member`, which keeps that directory from being moved aside.
    package var innerMount: String?
    /// The Nodes that run with `disable-etcd` or `disable-apiserver`, each with that setting.
    package var partialServers: [(node: String, setting: String)] = []
    /// The size of the store's file.
    package var sizeBytes: UInt64 = 0
    /// The free space on the disk of k3s' data, and on the disk that a new store would use.
    package var freeBytes = UInt64.max
    package var freeBytesForStore = UInt64.max

    package init() {}

    /// The alarm of an etcd that has reached its quota.
    package static let fullAlarm = "NOSPACE"
}

/// A datastore that k3s has built in.
package enum K3sDatastore: String, CaseIterable, Sendable {
    case sqlite, etcd

    package var title: String { self == .etcd ? "its embedded etcd" : "SQLite" }
}

/// The values of `HostKey.etcdOrigin`.
package enum EtcdOrigin: String, Sendable {
    /// A server has left etcd, and waits to join the store.
    case shrunk
    /// `setup` has taken the data from etcd.
    case imported
}

extension StoreFacts.Member {
    /// k3s names a member of its etcd after the Node, and appends a dash and eight digits.
    var nodeName: String { name.dropLast(8).hasSuffix("-") ? String(name.dropLast(9)) : title }

    package var clientURL: String { MemberURL.make(MemberURL.host(of: peerURL) ?? "", port: 2379) }
}

extension K3sFacts {
    /// True if k3s would create or join an embedded etcd when it has neither data nor a datastore endpoint.
    var asksForEtcd: Bool { bootstrapsEtcd || joinsEtcd }
    package var bootstrapsEtcd: Bool { handMade("cluster-init")?.isOn == true }
    var joinsEtcd: Bool { handMade("server")?.isOn == true && handMadeToken != nil }
}
