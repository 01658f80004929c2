package import MartletMVCC
import MartletMemberCore

/// Stops the process at once, because the disk or the program can no longer be trusted. Any thread.
package final class FailStop: Sendable {
    private let logFormat: ServerConfiguration.LogFormat
    private let log: LogQueue
    private let marker: DamageMarker
    private let remedies: Remedies

    package init(_ configuration: ServerConfiguration, log: LogQueue) {
        logFormat = configuration.logFormat
        self.log = log
        marker = DamageMarker(configuration)
        remedies = configuration.remedies
    }

    package func callAsFunction(_ reason: String) -> Never {
        ProcessControl.stop(reason: reason, format: logFormat, log: log)
    }

    func callAsFunction(_ reason: String, remedy: Remedy) -> Never { self("\(reason). \(remedies.text(remedy))") }

    /// Stops the process because the store has failed during `activity`. Damage makes the next start verify the store.
    package func callAsFunction(_ activity: String, _ error: StoreError) -> Never {
        guard case .corrupted = error else { self("\(activity): \(error)") }
        marker.set()
        self("\(activity): \(error)", remedy: .restart)
    }

    /// Stops the process because the store cannot be read.
    package func reading(_ error: StoreError) -> Never { self("reading the store", error) }
}
