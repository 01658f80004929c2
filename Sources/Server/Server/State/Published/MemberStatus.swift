/// The numbers that a member's threads publish for each other. Each value names its writers.
package struct MemberStatus: Sendable {
    package let raft = RaftStatus()
    package let applied: AppliedStatus
    package let disks = DiskStatus()
    package let writes = WriteStatus()

    package init(applied: AppliedStatus) { self.applied = applied }
}
