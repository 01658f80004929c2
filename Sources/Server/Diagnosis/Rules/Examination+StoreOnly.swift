/// The advice that differs for a store-only member, which votes but runs no k3s.
extension Examination {
    /// The flags that must be equal on a store-only member too: those that it copies from the servers, and
    /// `unsafe-no-fsync`, which would weaken its vote. It serves no clients, compacts nothing and writes no backups, so
    /// its other flags may differ.
    static let flagsOfStoreOnly: [String] = [
        "quota-backend-bytes", "heartbeat-interval", "election-timeout", "pre-vote", "unsafe-no-fsync",
    ]

    /// Translates a suggested command for the systemd service into its equivalent for Docker.
    package static func inContainer(_ command: String) -> String {
        if command.hasPrefix("journalctl -k") { return "dmesg | tail -n 100" }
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
            ? "If its machine has a new address, recreate the container with that address after --store-only. "
                + "Otherwise check that its two ports are published under their own numbers. On its machine, this "
                + "shows the addresses:"
            : "If the host has a new address, run martletctl setup there. On a host that you have set up by hand, "
                + "write the address into --initial-advertise-peer-urls and --advertise-client-urls, and restart the "
                + "member. On its host, this shows the addresses:"
        return (remedy, "ip -brief address")
    }
}

extension ObservedMember {
    /// The title, preceded by the role of a store-only member. A name that only repeats the role is left out.
    var titleWithRole: String {
        isStoreOnly ? "The store-only member" + (name == "store-only" ? "" : " " + title) : title
    }
}
