/// A machine's monotonic clock. It may run too fast or too slow, and it may jump ahead, as after a suspension.
struct MachineClock {
    /// The clock's speed in thousandths; 1000 is exact.
    let ratePermille: UInt64
    private var lastJumpTime: UInt64 = 0
    private var readingAtLastJump: UInt64

    init(ratePermille: UInt64, start: UInt64) {
        self.ratePermille = ratePermille
        readingAtLastJump = start
    }

    /// The clock's reading at a time of the simulation.
    func now(at time: UInt64) -> UInt64 { readingAtLastJump + (time - lastJumpTime) * ratePermille / 1000 }

    /// The time when the clock shows `reading`; `time` if it has passed that reading.
    func time(showing reading: UInt64, from time: UInt64) -> UInt64 {
        let current = now(at: time)
        return reading <= current ? time : time + (reading - current) * 1000 / ratePermille + 1
    }

    mutating func jump(nanoseconds: UInt64, at time: UInt64) {
        readingAtLastJump = now(at: time) + nanoseconds
        lastJumpTime = time
    }
}
