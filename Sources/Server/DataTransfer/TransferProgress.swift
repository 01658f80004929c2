/// Receives the progress of a long transfer: the name of its current step, and that step's bytes. The total may be an
/// estimate, and is nil if there is none.
package typealias TransferProgress = (_ step: String, _ doneBytes: Int, _ totalBytes: Int?) -> Void

/// Estimates the remaining time of a step from its speed so far. Returns nil if no estimate is possible.
package func remainingSeconds(done: Int, total: Int?, elapsedSeconds: Double) -> Double? {
    guard let total, done > 0, done <= total else { return nil }
    return elapsedSeconds * Double(total - done) / Double(done)
}
