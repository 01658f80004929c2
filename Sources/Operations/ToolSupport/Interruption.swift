import Glibc
import MartletTransport
import Synchronization

/// The signal that was received; 0 for none. This is a global, because a signal handler cannot capture context.
private let signalNumber = Atomic<Int32>(0)

/// Handles SIGINT and SIGTERM. The first signal only sets a flag, so that the command can stop and clean up. The second
/// terminates the process at once.
package enum Interruption {
    /// True after a signal.
    package static var isRaised: Bool { signalNumber.load(ordering: .relaxed) != 0 }

    package static func catchSignals() {
        // The first access allocates the variable, which a signal handler must not do.
        precondition(!isRaised)

        for number in [SIGINT, SIGTERM] {
            signal(number) { number in
                signalNumber.store(number, ordering: .relaxed)
                signal(SIGINT, SIG_DFL)
                signal(SIGTERM, SIG_DFL)
            }
        }
    }

    /// Waits for a signal, or for the task's cancellation.
    package static func wait() async {
        while !isRaised, !Task.isCancelled { try? await Task.pause(for: .milliseconds(20)) }
    }

    /// Terminates the process with the signal that it received, if any, so that its parent knows of the interruption.
    package static func endIfRaised() {
        let number = signalNumber.load(ordering: .relaxed)
        if number != 0 { kill(getpid(), number) }
    }
}
