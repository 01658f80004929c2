import MartletDataTransfer
import Testing

@testable import MartletRestore

@Suite("a restore over old data") struct RestoreNumberingTests {
    private static let step: Int64 = 1_000_000_000

    private func numbering(_ revision: Int64?, isAlone: Bool, bump: Int64 = step, isUnused: Bool = false)
        -> RestoreNumbering
    {
        var old = ReplacedData(revision: revision, clusterID: revision == nil ? nil : 7)
        old.isUnused = isUnused
        return RestoreNumbering(old: old, isAlone: isAlone, bump: bump)
    }

    @Test func oneMemberCountsFromTheNewerOfBothRevisions() throws {
        #expect(try numbering(Self.step + 22, isAlone: true).skippedRevisions(after: 2) == Self.step + 20)
        #expect(try numbering(1, isAlone: true).skippedRevisions(after: 2) == 0)
        #expect(try numbering(nil, isAlone: true).skippedRevisions(after: 2) == 0)
        #expect(try numbering(22, isAlone: true, bump: 0).skippedRevisions(after: 2) == 0)
    }

    @Test func severalMembersFollowTheFlagsOrNameOneBumpForAll() throws {
        #expect(try numbering(Self.step + 499, isAlone: false).skippedRevisions(after: 500) == 0)
        #expect(try numbering(Self.step + 500, isAlone: false, isUnused: true).skippedRevisions(after: 500) == 0)

        for (revision, steps) in [(Self.step + 500, 2), (2 * Self.step + 400, 3), (2 * Self.step + 600, 3)] {
            let enough = Int64(steps) * Self.step
            let error = #expect(throws: (any Error).self) {
                try numbering(revision, isAlone: false).skippedRevisions(after: 500)
            }
            #expect(String(describing: error).contains("--bump-revision \(enough),"))
            #expect(try numbering(revision, isAlone: false, bump: enough).skippedRevisions(after: 500) == 0)
        }

        #expect(throws: (any Error).self) { try numbering(.max, isAlone: false).skippedRevisions(after: 1) }
    }

    @Test func idOfUsedDataIsRefused() throws {
        #expect(throws: (any Error).self) { try numbering(2, isAlone: false, bump: 0).check(clusterID: 7) }
        try numbering(2, isAlone: false, bump: 0).check(clusterID: 8)
        try numbering(2, isAlone: false, bump: 0, isUnused: true).check(clusterID: 7)
    }

    @Test func whatIsRepeatedOrUncheckedIsSaid() {
        #expect(numbering(22, isAlone: true, bump: 0).warning(restoredRevision: 2)?.contains("will be reused") == true)
        #expect(numbering(22, isAlone: true, bump: 0).warning(restoredRevision: 22) == nil)
        #expect(numbering(nil, isAlone: true).warning(restoredRevision: 2)?.contains("cannot be read") == true)
        #expect(numbering(nil, isAlone: false).warning(restoredRevision: 2)?.contains("ID is new") == true)
    }
}
