import MartletDiagnosis
import MartletHost
import MartletHostPlans
import Testing

@testable import MartletDoctor

@Suite("The disk of the backups") struct LocationTests {
    private static let card = "21 1 179:2 / / rw shared:1 - ext4 /dev/mmcblk0p2 rw\n"
    private static let nfs = "30 21 0:40 / /mnt/my\\040nas rw - nfs4 nas:/export rw\n"
    private static let listed = "# nas:/old /mnt nfs\nnas:/export /mnt/my\\040nas/ nfs nofail 0 0\n"

    private func rules(_ mounted: String, fstab: String = "", known: String = "", members: Int = 1) -> [String] {
        var record = HostRecord()
        record.backupLocation = "/mnt/my nas/martlet"
        record.backupMount = known
        let mounts = MountTable(mountInfo: Self.card + mounted, fstab: fstab)
        return LocationChecks(record: record, mounts: mounts, memberCount: members).findings.map(\.rule)
    }

    @Test("a mount is missed if fstab lists it, or if the location was on it")
    func missing() {
        #expect(rules("", fstab: Self.listed) == ["backup-on-card"])
        #expect(rules("", known: "/mnt/my nas") == ["backup-on-card"])
        #expect(rules("", fstab: "nas:/other /mnt/my nfs\n/dev/sda2 none swap\n/dev/mmcblk0p2 / ext4") == [])

        let automatic = "30 21 0:40 / /mnt/my\\040nas rw - autofs systemd-1 rw\n"
        let deeper = "30 21 0:40 / /mnt/my\\040nas/martlet rw - cifs //nas/share rw\n"
        for mounted in [Self.nfs, automatic, deeper] {
            #expect(rules(mounted, fstab: Self.listed, known: "/mnt/my nas", members: 3) == [])
        }

        #expect(rules("30 21 0:40 / /mnt rw - nfs4 nas:/ rw\n", known: "/mnt/my nas") == [])
    }

    @Test("only a cluster is told that a disk of its own host has a part of the backups")
    func split() {
        let stick = "30 21 8:1 / /mnt/my\\040nas rw - ext4 /dev/sda1 rw\n"
        for mounted in ["", stick] {
            #expect(rules(mounted, members: 3) == ["backup-split"])
            #expect(rules(mounted) == [])
        }
    }
}
