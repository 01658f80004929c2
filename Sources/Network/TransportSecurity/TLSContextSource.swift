import NIOConcurrencyHelpers
package import NIOCore

/// Provides the current `TLSContext`, and replaces it when its files change on disk.
///
/// Any thread may use it. Open connections keep their context. A new context is used only when it is complete: every
/// file has been read and parsed, and the key matches the certificate. While the files are invalid or missing, the last
/// valid context stays in use and the error is reported. Source: etcd issue 11555.
package final class TLSContextSource: Sendable {
    /// An event for logs and metrics.
    package enum Event: Sendable, Equatable {
        /// The new files are in use. `reloads` is the number of reloads since the start.
        case reloaded(reloads: Int)
        /// The new files are invalid, and the old context stays in use. Reported once for each different error.
        case failed(TLSError)
    }

    private struct State {
        var context: TLSContext
        var signatures: [SecretFile.Signature]
        var lastCheck: NIODeadline
        var isChecking = false
        var reloads = 0
        var failures = 0
        var lastError: TLSError?
    }

    package let configuration: TLSConfiguration
    private let checkInterval: TimeAmount?
    private let now: @Sendable () -> NIODeadline
    private let report: @Sendable (Event) -> Void
    private let state: NIOLockedValueBox<State>
    /// Held while files are read, so that an older reload cannot finish after a newer one. Never taken while `state` is
    /// locked.
    private let loading = NIOLock()

    /// Loads the files. Throws the errors of `TLSContext`.
    ///
    /// - Parameters:
    ///   - checkInterval: Nil if `current()` must touch no file. Another thread then calls `reloadIfChanged()`.
    ///   - now: The clock for `checkInterval`.
    ///   - report: Called on the thread that noticed a change, without a lock.
    package init(
        _ configuration: TLSConfiguration, checkInterval: TimeAmount? = .seconds(1),
        now: @escaping @Sendable () -> NIODeadline = { NIODeadline.now() },
        report: @escaping @Sendable (Event) -> Void = { _ in }
    ) throws(TLSError) {
        let signatures = Self.signatures(of: configuration)
        let context = try TLSContext(configuration)

        self.configuration = configuration
        self.checkInterval = checkInterval
        self.now = now
        self.report = report
        state = NIOLockedValueBox(
            State(context: context, signatures: signatures, lastCheck: now()))
    }

    /// The context for a new connection. If `checkInterval` has passed since the last check, checks the files for
    /// changes first.
    package func current() -> TLSContext {
        let time = now()
        let isDue = state.withLockedValue { state in
            guard let checkInterval, !state.isChecking, time >= state.lastCheck + checkInterval else { return false }
            state.isChecking = true
            state.lastCheck = time
            return true
        }

        if isDue {
            reloadIfChanged()
            state.withLockedValue { $0.isChecking = false }
        }

        return state.withLockedValue { $0.context }
    }

    /// Loads the files if they have changed. May wait for the disk, but never makes `current()` wait on other threads.
    package func reloadIfChanged() {
        let signatures = Self.signatures(of: configuration)
        // After an error, load the files again even if they have not changed. The cause may be elsewhere, such as the
        // permissions of a directory or a limit of open files.
        let mustLoad = state.withLockedValue { $0.signatures != signatures || $0.lastError != nil }
        if mustLoad { _ = load() }
    }

    /// Loads the files now, even if they have not changed. If they are invalid, keeps the old context and returns the
    /// error.
    @discardableResult
    package func reload() -> TLSError? { load() }

    /// The last second for which this side's certificate is valid, in seconds since 1970; nil for a client without one.
    package var expiry: Int64? { state.withLockedValue { $0.context.certificate?.notAfter } }

    /// The number of successful reloads since the start.
    package var reloads: Int { state.withLockedValue { $0.reloads } }

    /// The number of failed reloads since the start.
    package var failures: Int { state.withLockedValue { $0.failures } }

    /// The error of the last reload; nil if it succeeded.
    package var lastError: TLSError? { state.withLockedValue { $0.lastError } }

    private func load() -> TLSError? {
        let (event, error) = loading.withLock { () -> (Event?, TLSError?) in
            // The signatures are taken first, so that the next check detects a change during the read.
            let signatures = Self.signatures(of: configuration)
            do throws(TLSError) {
                let context = try TLSContext(configuration)
                let reloads = state.withLockedValue { state in
                    state.context = context
                    state.signatures = signatures
                    state.reloads += 1
                    state.lastError = nil
                    return state.reloads
                }
                return (.reloaded(reloads: reloads), nil)
            } catch {
                let isNew = state.withLockedValue { state in
                    let isNew = state.lastError != error
                    state.signatures = signatures
                    state.failures += 1
                    state.lastError = error
                    return isNew
                }
                return (isNew ? .failed(error) : nil, error)
            }
        }

        if let event { report(event) }
        return error
    }

    private static func signatures(of configuration: TLSConfiguration) -> [SecretFile.Signature] {
        configuration.files.map(SecretFile.Signature.init(of:))
    }
}
