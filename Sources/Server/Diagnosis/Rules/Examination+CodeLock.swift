extension Examination {
    /// Reports the members whose code can be evicted from memory. It is only a note, because an unprivileged pod cannot
    /// change its limit. A single member is left out, because it has no election to lose.
    mutating func checkCodeLock() {
        let unlocked: [ObservedMember] = cluster.members.filter { $0.report?.isCodeLockRefused == true }
        guard cluster.members.count > 1, !unlocked.isEmpty else { return }

        let titles: String = unlocked.map(\.title).joined(separator: ", ")
        add(
            .note, .codeNotLocked, "The server's code is not locked in memory on \(titles).",
            why: "When memory is short, heartbeats can wait for a busy disk, which may cause an election.",
            remedy: "Set LimitMEMLOCK=256M in the systemd unit, or give Docker --ulimit memlock=268435456. A pod "
                + "without root inherits the limit from the unit of its node's container runtime, and IPC_LOCK does "
                + "not help it. On the member's machine, this shows the limit:",
            command: "grep 'locked memory' /proc/$(pidof -s martlet || pidof -s etcd)/limits")
    }
}
