/// The certificates and addresses with which clients and peers connect to one member.
package struct AccessReport: Report {
    /// True if the cluster issues its own certificates, as a cluster with join tokens does.
    package var hasOwnAuthority = false
    /// Why the member cannot renew its certificates; empty if it can.
    package var renewalFault = ""
    /// The recent clients whose certificates expire soon.
    package var expiringClients: [ClientCertificateReport] = []
    /// The value of `--initial-advertise-peer-urls`, sorted; empty if the flag is not given.
    package var givenPeerURLs: [String] = []
    /// The URLs that the member has last dialled, for the peers to which it is connected.
    package var dialledURLs: [String] = []
    /// The IDs of the members that cannot dial this member, and instead use connections that it opens for them.
    package var borrowers: [String] = []
    /// The advertised URLs whose IP address the member's host does not have. That is normal behind a forwarded port.
    package var foreignURLs: [String] = []
    /// The TCP URLs at which the member requires no certificate or password; nil if its release does not report them.
    package var openURLs: [String]?

    package init() {}

    package mutating func list(_ field: inout ReportFields) {
        field("hasOwnAuthority", &hasOwnAuthority)
        field("renewalFault", &renewalFault)
        field("endingClients", &expiringClients)
        field("givenPeerURLs", &givenPeerURLs)
        field("dialledURLs", &dialledURLs)
        field("borrowers", &borrowers)
        field("foreignURLs", &foreignURLs)
        field("openURLs", &openURLs)
    }
}

/// The certificate that a client presented in its latest handshake.
package struct ClientCertificateReport: Report, Equatable {
    /// The common name.
    package var name = ""
    /// The client's address; empty for a unix socket.
    package var address = ""
    /// The expiry time, in seconds since 1970.
    package var endTime = 0

    package init() {}

    package init(name: String, address: String, endTime: Int) {
        self.name = name
        self.address = address
        self.endTime = endTime
    }

    package func expiresSoon(now: Double) -> Bool { Double(endTime) - now < Limits.certificateWarningSeconds }

    package mutating func list(_ field: inout ReportFields) {
        field("name", &name)
        field("address", &address)
        field("endTime", &endTime)
    }
}

extension MemberReport {
    /// Removes what only administrators may see: who writes what, and the addresses of clients.
    package mutating func hideClients() {
        writers = []
        wear = wear?.withoutNames
        growth = growth?.withoutNames
        // The report still shows that some client keeps compacted history with an unread response.
        lateReaders = lateReaders.isEmpty ? [] : ["a client"]
        for index in access.expiringClients.indices { access.expiringClients[index].address = "" }
    }
}
