import MartletLMDBStore
import MartletMVCC
import MartletPrimitives

/// Finds the values of damaged records in the part of the log that the store has applied.
///
/// An entry does not say which revision it made, or whether it made one. A transaction may have failed, and any write
/// may have been refused, for example because of an expired lease or an alarm. A put of the right key, size and lease
/// is taken in three cases:
/// - It gives the record's checksum.
/// - It is the only such put since an entry that made an intact record of a lower revision.
/// - It has no condition, and is the last write of its key. It may have been refused, so this value is uncertain.
struct ValueSearch {
    struct Match: Equatable {
        let value: Bytes
        let isCertain: Bool
    }

    private struct Candidate {
        let index: LogIndex
        /// Nil if the put kept the key's value.
        let value: Bytes?
    }

    private let newest: [Bytes: LMDBSalvage.Record]
    private var proven: [Bytes: Bytes] = [:]
    // The last two cases need a log without a gap, so these properties cover only the entries since the last gap.
    private var unconditional: [Bytes: Bytes] = [:]
    private var candidates: [Bytes: [Candidate]] = [:]
    private var landmarks: [(index: LogIndex, revision: Revision)] = []
    private var landmarkKeys = Set<Bytes>()
    private var last = LogIndex.zero

    /// - Parameter newest: the newest record of each key.
    init(newest: [Bytes: LMDBSalvage.Record]) { self.newest = newest }

    /// Takes the next intact entry.
    mutating func add(_ entry: Entry) {
        if entry.index != last.advanced(by: 1) {
            unconditional = [:]
            candidates = [:]
            landmarks = []
            landmarkKeys = []
        }
        last = entry.index

        let writes = LoggedWrites(entry)
        for key in writes.keys { unconditional[key] = nil }
        for key in writes.keysWithKeptValue {
            candidates[key, default: []].append(Candidate(index: entry.index, value: nil))
        }

        for put in writes.puts {
            guard let record = newest[put.key], !record.listed.version.isTombstone,
                case let bytes = record.listed.encoded(value: put.value),
                bytes.count == record.listed.version.recordBytes
            else { continue }

            let revision = record.listed.revision
            let matches =
                bytes.withUnsafeBytes { RecordChecksum.of(revision, isTombstone: false, $0) } == record.checksum
            if record.place != nil {
                // Only the first match counts, because a later one may be a repetition that has failed.
                if matches, landmarkKeys.insert(put.key).inserted { landmarks.append((entry.index, revision)) }
            } else if matches {
                proven[put.key] = put.value
            } else if put.lease == nil || put.lease == record.listed.lease {
                candidates[put.key, default: []].append(Candidate(index: entry.index, value: put.value))
                if !writes.isConditional { unconditional[put.key] = put.value }
            }
        }
    }

    /// The value of a key's damaged record; nil if the log does not show it.
    ///
    /// - Parameter applied: the store's last entry.
    func match(for record: ListedRecord, applied: LogIndex) -> Match? {
        if let value = proven[record.key] { return Match(value: value, isCertain: true) }

        guard last == applied else { return nil }
        if let value = onlyCandidate(for: record) { return Match(value: value, isCertain: true) }
        return unconditional[record.key].map { Match(value: $0, isCertain: false) }
    }

    private func onlyCandidate(for record: ListedRecord) -> Bytes? {
        guard let candidates = candidates[record.key],
            let start = landmarks.last(where: { $0.revision.main < record.revision.main })?.index
        else { return nil }

        let values = Set(candidates.filter { $0.index > start }.map(\.value))
        guard values.count == 1, let value = values.first else { return nil }
        return value
    }
}
