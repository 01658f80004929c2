import Logging
import MartletIOInterfaces
import MartletMemberCore
import MartletSystemIO
import MartletWriteAheadLog
import Synchronization

/// Reads old log entries for members that lag, on a thread that starts with the first read. Only those members then
/// wait for a slow disk. Owner: the log's owner.
struct CatchUpReader: Sendable {
    /// The replica has at most one read outstanding.
    private let reads = Mailbox<PreparedLogRead>(itemsMax: 1)
    private let inboxes: Inboxes
    private let logger: Logger
    private let failStop: FailStop
    private var hasThread = false

    init(_ context: MemberContext) {
        inboxes = context.inboxes
        logger = context.logger
        failStop = context.failStop
    }

    mutating func submit(_ read: PreparedLogRead) {
        inboxes.hand(read, to: reads)
        if hasThread { return }

        hasThread = true
        WorkerThread.start("martlet-catchup") { [self] in run() }.detach()
    }

    /// Lets the thread exit. Does not wait for a read that hangs, because the read shares nothing with the log.
    func close() { reads.close() }

    private func run() {
        var throttle = LogThrottle()
        var batch: [PreparedLogRead] = []
        while reads.takeAll(into: &batch, waiting: .max) {
            for read in batch { respond(to: read, &throttle) }
        }
    }

    private func respond(to read: PreparedLogRead, _ throttle: inout LogThrottle) {
        do throws(WALError) {
            let event = try read.run(open: SystemFileSystem().openBesideWriter) { error in
                guard throttle.admit(error.message) != nil else { return }
                logger.warning("cannot read old entries for a member that lags", metadata: ["error": "\(error)"])
            }
            inboxes.tellReplica(event)
        } catch {
            // A member that has restarted in this process may have another log at the same path.
            if !inboxes.isStopping.load(ordering: .acquiring) { failStop("\(error)") }
        }
    }
}
