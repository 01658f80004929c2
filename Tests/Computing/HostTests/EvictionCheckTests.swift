import MartletDiagnosis
import Testing

@testable import MartletDoctor

/// Tests the limits of the doctor's warning. Tests/Installation/test_full_disks.py fills a real disk.
@Suite struct EvictionCheckTests {
    private static let gigabyte = 1_000_000_000

    private func severity(free: Int, of size: Int = 100, _ arguments: String...) -> Finding.Severity? {
        let disk = DiskUse(sizeBytes: size * Self.gigabyte, freeBytes: free * Self.gigabyte)
        let limitBytes = EvictionCheck.limitBytes(on: disk, kubeletArguments: arguments)
        return EvictionCheck.severity(of: disk, limitBytes: limitBytes)
    }

    @Test func warnsBeforeTheLimitOfK3s() {
        #expect(severity(free: 10) == nil)
        #expect(severity(free: 9, "max-pods=200") == .warning)
        #expect(severity(free: 3) == .critical)
    }

    @Test func largeDiskWarnsOnlyNearItsLimit() {
        #expect(severity(free: 60, of: 1000) == nil)
        #expect(severity(free: 54, of: 1000) == .warning)
    }

    @Test func followsTheKubeletsOwnLimits() {
        #expect(severity(free: 18, "eviction-hard=nodefs.available<10%,imagefs.available<15%") == .warning)
        #expect(severity(free: 7, "eviction-hard=nodefs.available<1Gi") == nil)
        #expect(severity(free: 1, "eviction-hard=nodefs.available<1Gi") == .critical)
        #expect(severity(free: 1, "eviction-hard=memory.available<100Mi") == nil)
        #expect(severity(free: 1, "eviction-hard=nodefs.available<100%") == nil)
    }
}
