import Glibc
import MartletServer
import MartletTestSupport
import NIOConcurrencyHelpers
import NIOCore
import Testing

/// Tests that a sender can run a mailbox's turn in place of its owner.
@Suite struct MailboxGuestTests {
    private struct Record {
        var isInTurn = false
        var overlaps = 0
        var guestTurns = 0
        var emptyTurns = 0
        var items: [Int] = []
    }

    private let mailbox = Mailbox<Int>(itemsMax: 1 << 20)
    private let record = NIOLockedValueBox(Record())

    /// - Parameter patience: the delay of the next turn after a turn that had items; nil to schedule no turn.
    private func startOwner(patience: TimeAmount? = nil) -> WorkerThread {
        WorkerThread.start("owner") {
            let owner = pthread_self()
            mailbox.serve { items in
                record.withLockedValue {
                    if $0.isInTurn { $0.overlaps += 1 }
                    $0.isInTurn = true
                    if pthread_self() != owner { $0.guestTurns += 1 }
                    if items.isEmpty { $0.emptyTurns += 1 }
                }

                if items.contains(where: { $0 % 64 == 0 }) { usleep(20) }

                record.withLockedValue {
                    $0.items += items
                    $0.isInTurn = false
                }

                guard let patience, !items.isEmpty else { return .max }
                return (NIODeadline.now() + patience).uptimeNanoseconds
            }
        }
    }

    @Test("Turns never overlap, and take every item in order without a timer", arguments: [false, true])
    func manySenders(admitsGuests: Bool) async throws {
        if admitsGuests { mailbox.admitGuests() }
        let owner = startOwner()

        let senders = 3
        let count = 3000
        let threads = (0..<senders).map { sender in
            WorkerThread.start("sender") {
                for item in sender * count..<(sender + 1) * count {
                    mailbox.push(item, wakesOwner: item % 7 == 0)
                    mailbox.runTurnOrWake()
                    if item % 5 == 0 { usleep(10) }
                }
            }
        }

        try await eventually("all items are taken") { record.withLockedValue { $0.items.count } == senders * count }
        mailbox.close()
        for thread in threads + [owner] { thread.join() }

        let result = record.withLockedValue { $0 }
        #expect(result.overlaps == 0)
        if !admitsGuests { #expect(result.guestTurns == 0) }
        for sender in 0..<senders {
            #expect(result.items.filter { $0 / count == sender } == Array(sender * count..<(sender + 1) * count))
        }
    }

    @Test("The owner keeps the time that a guest's turn has asked for")
    func guestSetsTimer() async throws {
        mailbox.admitGuests()
        let owner = startOwner(patience: .milliseconds(1))

        var emptyTurns = 0
        try await eventually("a guest has run a turn") {
            emptyTurns = record.withLockedValue { $0.emptyTurns }
            mailbox.push(1, wakesOwner: false)
            mailbox.runTurnOrWake()
            return record.withLockedValue { $0.guestTurns } > 0
        }

        try await eventually("the owner wakes") { record.withLockedValue { $0.emptyTurns } > emptyTurns }

        mailbox.close()
        owner.join()
    }
}
