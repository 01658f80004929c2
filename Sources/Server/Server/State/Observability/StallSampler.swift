import Logging
import MartletDiagnosis
import MartletIOInterfaces
import MartletMemberCore
import MartletSystemIO
import Synchronization

/// Takes the samples of `StallHistory`, and logs the beginning of each stall. Owner: the first event loop.
struct StallSampler {
    let status: MemberStatus
    let metrics: ServerMetrics
    let logger: Logger

    func tick() {
        let now: UInt64 = SystemClock().now()
        var busySeconds = Double(status.busyNanoseconds(now: now)) / 1e9
        // A write to a full disk stays pending too, but that is no sign of a failing disk.
        if status.disks.isLogFull.load(ordering: .relaxed) { busySeconds = 0 }

        let hasBegun = metrics.stalls.withLock { $0.sample(busySeconds: busySeconds, now: Double(now) / 1e9) }
        guard hasBegun else { return }
        for stall in status.ownStalls(now: now) where stall.isOfDisk { logger.error("\(stall.text)") }
    }
}
