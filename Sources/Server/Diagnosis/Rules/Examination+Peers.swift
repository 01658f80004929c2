/// The rules for the connections between members.
extension Examination {
    /// A failure of one member to connect to another.
    struct BrokenLink {
        let from: ObservedMember
        let to: ObservedMember
        let reason: String

        var text: String { "\(from.title) cannot connect to \(to.title): \(reason)." }

        /// True if one side's certificate was refused, or only one side uses TLS. Only specific messages count, because
        /// a handshake also fails if the member does not respond.
        var isOfTLS: Bool {
            reasonContains("certificate", "remote error: tls", "handshake failed", "look like a TLS", "wants TLS")
        }

        /// True if a process responds at the peer URL, so that starting the member cannot help.
        var isRefusal: Bool {
            isOfTLS
                || reasonContains(
                    "cluster ID mismatch", "the call is for member", "peer protocol version", "removed from")
        }

        private func reasonContains(_ phrases: String...) -> Bool {
            let bytes = Array(reason.utf8)
            return phrases.contains { phrase in bytes.indices.contains { bytes[$0...].starts(with: phrase.utf8) } }
        }
    }

    /// The failures that the members report, refusals first.
    var brokenLinks: [BrokenLink] {
        let links = cluster.members.flatMap { from in
            (from.report?.peerFailures ?? []).compactMap { failure in
                cluster.members.first { $0.id == failure.member }.map {
                    BrokenLink(from: from, to: $0, reason: failure.reason)
                }
            }
        }
        return links.filter(\.isRefusal) + links.filter { !$0.isRefusal }
    }

    /// Returns the advice for a failed connection to a member that is running.
    func advice(for link: BrokenLink) -> (remedy: String, command: String) {
        let remedy =
            if link.isOfTLS {
                "Both members run. Their peer certificates must be valid, name their hosts, and come from a CA in the "
                    + "other's --peer-trusted-ca-file. See the refusals on both hosts:"
            } else if link.isRefusal {
                "Both members run. Compare their versions, --initial-cluster, --initial-cluster-token and peer URLs, "
                    + "and see the refusals on both hosts:"
            } else {
                "Both members run. Check the peer URL, and the network and firewall between them. Read the log on "
                    + "both hosts:"
            }
        return (remedy, "journalctl -u \(service) -n 100")
    }

    /// Finds two members that both respond to the observer, but cannot connect to each other.
    mutating func checkLinks() {
        guard let link = brokenLinks.first(where: { $0.to.responds }) else { return }
        let (remedy, command) = advice(for: link)
        add(
            .warning, .peersApart, link.text, why: "If one of them leads, the other may get no writes.",
            remedy: remedy, command: command)
    }
}
