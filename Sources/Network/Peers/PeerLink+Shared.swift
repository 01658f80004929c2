import Logging
import MartletPrimitives
import MartletRaftCore
import NIOConcurrencyHelpers

/// The queue and the status of a link. The lock of `shared` protects both, so any thread may use them.
extension PeerLink {
    /// Queues a message. Returns false when the message is dropped. `encoded` is called only if the queue has room.
    func offer(_ message: Message, encoded: () -> Bytes) -> Bool {
        let isBulk = MessageQueue.isBulk(message)
        let estimate = MessageQueue.estimate(message)
        let limits = core.limits
        let isAdmitted = shared.withLockedValue { shared in
            let isTaken =
                switch shared.reach {
                case .open, .connecting: true
                case .down: !isBulk
                case .stopped: false
                }
            if isTaken, shared.queue.admits(bytes: estimate, isBulk: isBulk, limits) {
                shared.echo = message.echo
                return true
            }
            shared.status.messagesDropped += 1
            return false
        }
        guard isAdmitted else { return false }

        let bytes = encoded()
        guard bytes.count + MessageQueue.overheadBytes <= limits.receivedBatchBytesMax else {
            // The receiver would refuse the message each time.
            core.logger.error("a raft message is too large to be sent", metadata: ["bytes": "\(bytes.count)"])
            note { $0.messagesDropped += 1 }
            return false
        }

        shared.withLockedValue { shared in
            shared.queue.append(bytes, isBulk: isBulk)
            if shared.reach == .down {
                shared.status.messagesDropped += UInt64(shared.queue.shed(controlMax: limits.controlMessagesKeptMax))
            }
        }
        return true
    }

    var status: PeerStatus {
        var status = shared.withLockedValue { shared in
            var status = shared.status
            status.queuedBytes = shared.queue.queuedBytes + shared.streamBytes
            return status
        }
        status.heardSince = core.heardSince(member)
        return status
    }

    var hosts: [String] { shared.withLockedValue { $0.hosts } }

    /// Updates the values that `status` returns.
    func note(_ change: (inout PeerStatus) -> Void) { shared.withLockedValue { change(&$0.status) } }
}
