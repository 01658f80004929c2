/// What the rules say differently about a store-only member.
extension Examination {
    /// The flags that such a member takes from the servers, and the one that would weaken its vote. It serves no clients,
    /// compacts nothing and makes no backups, so its other flags may differ.
    static let flagsOfStoreOnly: [String] = [
        "quota-backend-bytes", "heartbeat-interval", "election-timeout", "pre-vote", "unsafe-no-fsync",
    ]

    /// The container's form of a command for the package's service.
    static func inContainer(_ command: String) -> String {
        if command.hasPrefix("journalctl -u ") { return "docker logs --tail 100 martlet" }
        if command.hasPrefix("systemctl ") {
            return command.hasPrefix("systemctl disable") ? "docker stop martlet" : "docker restart martlet"
        }
        return command.hasPrefix("ss -ltnp") ? "docker port martlet" : command
    }

    /// The advice for a member that advertises an address which its host does not have.
    func newAddress(of member: ObservedMember) -> (remedy: String, command: String) {
        let remedy: String =
            member.isContainer
            ? "If its machine has a new address, recreate the container with that address after --store-only. Otherwise "
                + "check that its two ports are published under their own numbers. On its machine, this shows the "
                + "addresses:"
            : "If the host has a new address, run martletctl setup there. On a host that you have set up by hand, "
                + "write the address into --initial-advertise-peer-urls and --advertise-client-urls, and restart the "
                + "member. On its host, this shows the addresses:"
        return (remedy, "ip -brief address")
    }
}

extension ObservedMember {
    /// The title, and the role unless the name says it.
    var titleWithRole: String {
        isStoreOnly ? "The store-only member" + (name == "store-only" ? "" : " " + title) : title
    }
}
