import MartletDiagnosis
import MartletPrimitives
import Testing

/// Runs workloads in simulated time. Tests/Console/test_workload.py runs them on a real member.
struct WorkloadTests {
    /// A store with a meter, which samples it once a minute.
    private final class Rig: MeteredStore {
        private(set) var currentRevision: Int64 = 1
        private(set) var dataBytes = 0
        private(set) var readRevisions = 0
        private var sizes: [Bytes: (keys: Int, rowBytes: Int)] = [:]
        private var write: (Int64) -> SampledWrite? = { _ in nil }
        private var seconds = 0.0
        private(set) lazy var meter = WorkloadMeter(self, quotaBytes: 2 << 30, seconds: 0)
        private(set) var hasWarned = false

        init() { _ = meter }

        func size(under prefix: Bytes) -> (keys: Int, rowBytes: Int) { sizes[prefix] ?? (0, 0) }

        func writes(of revision: Int64, limit: Int) -> [SampledWrite]? {
            readRevisions += 1
            return write(revision).map { [$0] }
        }

        func add(_ objects: Int, to resource: String, bytes: Int) {
            let prefix = Bytes(utf8: "/registry/\(resource)/")
            sizes[prefix, default: (0, 0)].keys += objects
            sizes[prefix, default: (0, 0)].rowBytes += objects * bytes
            dataBytes += objects * bytes
        }

        /// Writes to so many objects in turn. Without that number, each write creates an object.
        func run(minutes: Int, _ resource: String, objects: Int64? = nil, bytes: Int, perMinute: Int) {
            write = { revision in
                let key = Bytes(utf8: "/registry/\(resource)/shop/o\(revision % (objects ?? .max))")
                return SampledWrite(key: key, recordBytes: bytes, isCreation: objects == nil)
            }

            for _ in 0..<minutes {
                currentRevision += Int64(perMinute)
                if objects == nil { add(perMinute, to: resource, bytes: bytes) }
                seconds += 60
                meter.sample(self, seconds: seconds)
                hasWarned = hasWarned || meter.wear != nil || meter.growth != nil
            }
        }

        func idle(minutes: Int) { run(minutes: minutes, "leases", objects: 3, bytes: 500, perMinute: 6) }
    }

    private let rig = Rig()

    @Test("a looping writer is named after an hour, even among many objects, and until it stops")
    func loopingWriter() throws {
        rig.add(5000, to: "configmaps", bytes: 1000)

        rig.run(minutes: 60, "configmaps", objects: 1, bytes: 211_000, perMinute: 60)
        #expect(!rig.hasWarned)

        rig.run(minutes: 10, "configmaps", objects: 1, bytes: 211_000, perMinute: 60)
        let wear = try #require(rig.meter.wear)
        #expect(wear.resource == "/registry/configmaps/")
        #expect(wear.key == "/registry/configmaps/shop/o0")
        #expect(Wording.bytes(wear.bytesPerDay) == "40 GB")
        #expect(rig.meter.growth == nil)

        rig.idle(minutes: 5)
        #expect(rig.meter.wear == nil)
    }

    @Test("a loop with pauses is named, also during a pause, and until it stops", arguments: [(55, 5), (20, 20)])
    func loopWithPauses(busyMinutes: Int, pauseMinutes: Int) {
        for _ in 0..<4 {
            rig.run(minutes: busyMinutes, "configmaps", objects: 1, bytes: 1_000_000, perMinute: 10)
            rig.idle(minutes: pauseMinutes)
        }
        #expect(rig.meter.wear?.key == "/registry/configmaps/shop/o0")

        rig.idle(minutes: 60)
        #expect(rig.meter.wear == nil)
    }

    /// The second number is what a loop device with ext4 has counted for each write of a single member.
    @Test(
        "the estimate is within a tenth of a device's counter",
        arguments: [(555, 5302), (1555, 9363), (4151, 20_878), (10_055, 36_750), (30_055, 99_350), (211_055, 454_109)])
    func estimate(recordBytes: Int, countedBytes: Int) throws {
        let perMinute = 10_000_000 / countedBytes
        rig.run(minutes: 70, "configmaps", objects: 1, bytes: recordBytes, perMinute: perMinute)

        let estimatedBytes = try #require(rig.meter.wear).bytesPerDay / (perMinute * 1440)
        #expect(abs(estimatedBytes - countedBytes) < countedBytes / 10)
    }

    @Test("bursts whose average is below the limit raise nothing")
    func lightBursts() {
        for _ in 0..<12 {
            rig.run(minutes: 10, "configmaps", objects: 1, bytes: 1_000_000, perMinute: 5)
            rig.idle(minutes: 10)
        }

        #expect(!rig.hasWarned)
    }

    @Test("a scanner's first pass raises nothing, but the same rate is named days before the store is full")
    func firstScan() {
        rig.run(minutes: 300, "reports", bytes: 255_000, perMinute: 1)
        #expect(!rig.hasWarned)

        rig.run(minutes: 120, "reports", bytes: 255_000, perMinute: 1)
        #expect(rig.meter.growth?.resource == "/registry/reports/")
    }

    @Test("a leak that fills the store within a day is named after 80 minutes")
    func fastLeak() {
        rig.run(minutes: 80, "jobs", bytes: 150_000, perMinute: 10)

        #expect(rig.meter.growth?.resource == "/registry/jobs/")
    }

    @Test("a fast loop over several small objects counts in full, although only a sample of it is read")
    func smallObjects() {
        rig.add(20, to: "pods", bytes: 3000)

        rig.run(minutes: 70, "pods", objects: 20, bytes: 3000, perMinute: 1200)

        #expect(rig.meter.wear.map { Wording.bytes($0.bytesPerDay) } == "25 GB")
        #expect(rig.readRevisions == 70 * 256)
    }

    @Test(
        "a large healthy cluster raises nothing",
        arguments: [("leases", 5000, 600, 30_000), ("pods", 150_000, 10_000, 30_000), ("leases", 50, 500, 1500)])
    func largeCluster(resource: String, objects: Int, bytes: Int, perMinute: Int) {
        rig.add(objects, to: resource, bytes: bytes)

        rig.run(minutes: 85, resource, objects: Int64(objects), bytes: bytes, perMinute: perMinute)

        #expect(!rig.hasWarned)
    }

    @Test("an installation of an hour raises nothing, whenever it begins", arguments: 240..<245)
    func installation(startMinute: Int) {
        rig.idle(minutes: startMinute)

        rig.run(minutes: 60, "secrets", bytes: 1_000_000, perMinute: 30)
        rig.idle(minutes: 240)

        #expect(!rig.hasWarned)
    }

    @Test("a leak that fills the store within a week is named, until it stops")
    func leak() throws {
        rig.run(minutes: 210, "jobs", bytes: 50_000, perMinute: 10)

        let growth = try #require(rig.meter.growth)
        #expect(Wording.bytes(growth.bytesPerDay) == "720 MB")
        #expect(growth.resource == "/registry/jobs/")
        #expect(growth.objects == 2100)
        #expect(growth.key == "/registry/jobs/shop/o2101")
        #expect(rig.meter.wear == nil)

        rig.idle(minutes: 10)
        #expect(rig.meter.growth == nil)
    }

    @Test("a leak in hourly steps is named after four hours, until it stops")
    func stepwiseLeak() {
        for _ in 0..<4 {
            rig.run(minutes: 1, "jobs", bytes: 1_000_000, perMinute: 30)
            rig.idle(minutes: 59)
        }
        #expect(rig.meter.growth?.resource == "/registry/jobs/")

        rig.idle(minutes: 10)
        #expect(rig.meter.growth == nil)
    }

    @Test("a leak that no sample contains is reported without a name, and not blamed on a busier writer")
    func unsampledLeak() throws {
        for _ in 0..<210 {
            rig.add(10, to: "jobs", bytes: 50_000)
            rig.add(1, to: "configmaps", bytes: 100)
            rig.run(minutes: 1, "configmaps", objects: 1, bytes: 1000, perMinute: 10)
        }

        let growth = try #require(rig.meter.growth)
        #expect(growth.resource == "")
        #expect(growth.key == "")
    }

    @Test("growth that leaves room for weeks raises nothing")
    func slowGrowth() {
        rig.run(minutes: 120, "jobs", bytes: 5000, perMinute: 10)

        #expect(!rig.hasWarned)
    }

    @Test("the finding names the time that is left, and only an administrator sees the object")
    func wording() {
        rig.run(minutes: 210, "leases", bytes: 50_000, perMinute: 10)
        var report = MemberReport()
        report.store.quotaBytes = 2 << 30
        report.growth = rig.meter.growth
        report.growth?.manager = "operator"
        let rate = "The volatile store of the Leases grows by 720 MB a day, and will be full in about 3 days."
        let cause =
            " The resource is /registry/leases/ (objects: 2100). The newest object is /registry/leases/shop/o2101, "
            + "written by operator."

        #expect(report.volatileGrowthFinding?.problem == rate + cause)

        report.hideClients()
        #expect(report.volatileGrowthFinding?.problem == rate)
    }
}
