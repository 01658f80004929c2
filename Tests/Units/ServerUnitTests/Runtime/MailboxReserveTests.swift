import MartletServer
import Testing

/// Tests the room that a full mailbox keeps for completions.
@Suite struct MailboxReserveTests {
    @Test("Completions are accepted even if clients have filled the inbox")
    func owedItems() {
        let mailbox = Mailbox<Int>(itemsMax: 4)
        for number in 0..<4 { #expect(mailbox.push(number)) }
        #expect(!mailbox.push(4))

        for number in 10..<14 { #expect(mailbox.push(number, bypassesLimit: true)) }
        #expect(!mailbox.push(14, bypassesLimit: true))
        #expect(!mailbox.push(4))

        var batch: [Int] = []
        #expect(mailbox.takeAll(into: &batch, waiting: 0))
        #expect(batch == [0, 1, 2, 3, 10, 11, 12, 13])

        // Items in the reserve only count until the owner has taken them.
        #expect(mailbox.push(5))

        mailbox.close()
        #expect(!mailbox.push(15, bypassesLimit: true))
    }
}
