/// The sizes that the files of a member's history had when it wrote them or first saw them. A smaller file was cut
/// short.
struct FileLedger: Sendable {
    private struct Entry {
        /// Nil for a file that the location has stored wrongly.
        let sizeBytes: Int?
        let milliseconds: Int
    }

    private var entries: [String: Entry] = [:]

    func isSound(_ file: BackupFile) -> Bool {
        guard !file.isPart, file.sizeBytes != 0 else { return false }
        guard let entry = entries[file.name.text] else { return true }
        guard let expected = entry.sizeBytes else { return false }
        return (file.sizeBytes ?? expected) >= expected
    }

    mutating func note(_ receipt: BackupReceipt, _ member: BackupMember) {
        entries[receipt.name.text] = Entry(sizeBytes: receipt.sizeBytes, milliseconds: member.milliseconds)
    }

    mutating func noteBad(_ name: BackupName, _ member: BackupMember) {
        entries[name.text] = Entry(sizeBytes: nil, milliseconds: member.milliseconds)
    }

    mutating func learn(_ files: [BackupFile], _ member: BackupMember) {
        for file in files where !file.isPart && file.name.history == member.lineage.history {
            guard let sizeBytes = file.sizeBytes, entries[file.name.text] == nil else { continue }
            entries[file.name.text] = Entry(sizeBytes: sizeBytes, milliseconds: member.milliseconds)
        }
    }

    /// Forgets the files that a whole listing lacks, unless they were written after it began.
    mutating func forgetAll(but files: [BackupFile], listedAt milliseconds: Int) {
        let texts = Set(files.map(\.text))
        entries = entries.filter { texts.contains($0.key) || $0.value.milliseconds >= milliseconds }
    }
}
