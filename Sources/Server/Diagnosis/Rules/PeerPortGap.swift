/// A misconfiguration that lets a client impersonate a member, although the client port requires certificates. Users
/// and roles do not restrict what a member may do.
package enum PeerPortGap: String, Sendable {
    /// The peer port trusts the clients' CA, and allows every name.
    case sharedAuthority = "shared-ca"
    /// Other machines can use the peer port without a certificate.
    case noCertificate = "no-certificate"

    package var problem: String {
        switch self {
        case .sharedAuthority: "accepts every client's certificate as a member's"
        case .noCertificate: "needs no certificate, although the client port does"
        }
    }

    /// The sentence before `flags`.
    package var remedy: String {
        switch self {
        case .sharedAuthority:
            "On every member, allow only the common names of the members' certificates (with kubeadm's certificates, "
                + "use --peer-cert-allowed-hostname=127.0.0.1):"
        case .noCertificate: "Move the members to https peer URLs, with a certificate and these flags:"
        }
    }

    package var flags: String {
        switch self {
        case .sharedAuthority: "--peer-cert-allowed-cn=NAME,..."
        case .noCertificate: "--peer-trusted-ca-file=FILE --peer-cert-allowed-cn=NAME,..."
        }
    }
}

extension Examination {
    mutating func checkPeerPort(_ member: ObservedMember, _ report: MemberReport) {
        guard let gap = PeerPortGap(rawValue: report.peerPortGap) else { return }
        add(
            .warning, .peerPortOpen, "The peer port of \(member.title) \(gap.problem).",
            why: "A client can read and change everything there, whatever its role, and can add members.",
            remedy: gap.remedy, command: "martlet ... " + gap.flags)
    }
}
