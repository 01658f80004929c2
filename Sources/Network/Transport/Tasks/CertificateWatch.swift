import Glibc
package import MartletTransportSecurity
import NIOPosix
import Synchronization

/// Reloads a member's changed TLS files on a thread of its own. Even a `stat` can wait for the disk, so an event loop
/// must not check the files when a connection opens. Any thread may use it.
package enum CertificateWatch {
    private struct Entry {
        weak var source: TLSContextSource?
    }

    private static let intervalSeconds: UInt32 = 1
    private static let entries = Mutex<[Entry]>([])

    /// The thread starts with the first source that has files, and runs as long as the process.
    private static let thread: NIOThreadPool = {
        let thread = NIOThreadPool(numberOfThreads: 1)
        thread.start()
        thread.submit { _ in run() }
        return thread
    }()

    /// Loads the files, and watches them until the returned source is released. Throws the errors of `TLSContext`.
    package static func makeSource(
        _ configuration: TLSConfiguration, report: @escaping @Sendable (TLSContextSource.Event) -> Void = { _ in }
    ) throws(TLSError) -> TLSContextSource {
        let source = try TLSContextSource(configuration, checkInterval: nil, report: report)
        guard !configuration.files.isEmpty else { return source }

        entries.withLock { entries in
            entries.removeAll { $0.source == nil }
            entries.append(Entry(source: source))
        }
        // A static property is initialized at its first use, so this starts the thread.
        withExtendedLifetime(thread) {}
        return source
    }

    private static func run() {
        while true {
            sleep(intervalSeconds)
            for entry in entries.withLock({ $0 }) { entry.source?.reloadIfChanged() }
        }
    }
}
