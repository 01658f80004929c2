import MartletDiagnosis
import Testing

/// Tests the findings about the volatile store.
@Suite struct VolatileUseTests {
    private func rule(responds: Bool, _ change: (inout VolatileUse) -> Void = { _ in }) -> String? {
        var use = VolatileUse()
        use.failure = responds ? nil : "connection refused"
        change(&use)
        return use.finding?.rule
    }

    @Test func aStoreThatAnswers() {
        #expect(rule(responds: true) == nil)
        #expect(rule(responds: true) { $0.durableAPIServerCount = 1 } == "volatile-store-shared")
        #expect(rule(responds: true) { $0.errors = ["alarm:NOSPACE"] } == "volatile-store-fails")
    }

    @Test(arguments: [(0, true), (100 << 20, false)]) func fullRunIsNoFullQuota(freeBytes: Int, isFull: Bool) {
        var use = VolatileUse()
        use.errors = ["alarm:NOSPACE"]
        use.freeBytes = freeBytes

        #expect(use.finding?.consequence.contains("no Lease can be renewed") == isFull)
        #expect(use.finding?.remedy.contains("--leases disk") == !isFull)
    }

    @Test("a silent store is down only if something on the host expects it")
    func silent() {
        #expect(rule(responds: false) == "volatile-mark-left")
        #expect(rule(responds: false) { $0.memberCount = 3 } == "volatile-mark-left")
        #expect(rule(responds: false) { $0.hasTraces = true } == "volatile-store-down")
        #expect(rule(responds: false) { $0.isNamedByK3s = true } == "volatile-store-down")
        #expect(rule(responds: false) { ($0.hasTraces, $0.isNamedByK3s) = (true, false) } == "volatile-mark-left")
        #expect(rule(responds: false) { ($0.hasTraces, $0.durableAPIServerCount) = (true, 1) } == "volatile-mark-left")
    }
}
