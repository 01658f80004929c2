/// How far a repair has come, for the metrics and the console of the repairing member.
struct RepairProgress {
    var receivedBytes = 0
    /// The reason why no transfer of a store may begin now; nil if one may.
    var obstacle: String?
}
