import Logging
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletTransport
import NIOCore
import NIOPosix
import Synchronization

/// The state that one run of the member passes to the next run in the same process.
package struct RestartState {
    /// The longest wait for responses that slow clients are still reading from the old store.
    private static let closingTimeMax = TimeAmount.seconds(5)
    private static let closingPollMilliseconds: UInt64 = 5

    let flags: CheckedFlags
    let ports: ClientPorts
    var identity = ProcessIdentity()
    /// Why the member has stopped.
    var life = StartFacts.PreviousRun.none
    /// The log fields that describe the snapshot which the member has received.
    var snapshotFields: Logger.Metadata = [:]
    /// The old store. This weak reference becomes nil when the store's last reader is released.
    weak var backend: LMDBBackend?

    /// Holds the old store until everybody else has released it. The last release closes the store's file, and an event
    /// loop must not wait for that.
    func closeStoreOutsideEventLoops() {
        guard let backend else { return }
        let held = Mutex<LMDBBackend?>(backend)

        Task.detached {
            while !held.withLock({ isKnownUniquelyReferenced(&$0) }) {
                try? await Task.pause(for: .milliseconds(Self.closingPollMilliseconds))
            }
            held.withLock { $0 = nil }
        }
    }

    /// Waits until the old store is closed, so that its disk space and memory are free before the new one opens. The
    /// caller must have released the member.
    func waitUntilStoreIsClosed(_ logger: Logger) async {
        let deadline = NIODeadline.now() + Self.closingTimeMax
        while backend != nil {
            guard NIODeadline.now() < deadline else {
                return logger.warning("the old store stays open until its last response is sent")
            }
            try? await Task.pause(for: .milliseconds(Self.closingPollMilliseconds))
        }
    }
}

extension RestartState {
    /// Checks the flags and prepares the ports, for the first member of a process.
    init(_ configuration: ServerConfiguration, _ group: MultiThreadedEventLoopGroup, _ logger: Logger) async throws {
        let flags = try CheckedFlags(configuration, logger: logger)
        self.init(flags: flags, ports: try await ClientPorts(configuration, flags: flags, group: group, logger: logger))
    }
}
