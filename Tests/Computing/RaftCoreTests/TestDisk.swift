import MartletPrimitives
import MartletRaftCore

/// The state of a state machine: the applied payloads, and the membership at that index.
struct Image: Equatable {
    var last = EntryID.zero
    var configuration = ConfigurationState()
    /// The payloads of all applied normal entries that are not empty.
    var payloads: [Bytes] = []
}

/// The data of one member that survives a crash: the hard state, the log, and the last persisted image.
final class TestDisk: LogStorage {
    /// The payload that stands for a pair record.
    static let pairRecord: Bytes = "pair"

    var hardState = HardState()
    /// The log on disk. It starts after `compacted`.
    var entries: [Entry] = []
    var compacted = EntryID.zero
    var image = Image()
    /// If true, reads of the log and of the snapshot fail with `temporarilyUnavailable`.
    var isBusy = false
    /// The number of reads of evicted entries.
    var reads = 0
    var truncations = 0
    /// The number of installed snapshots.
    var installs = 0

    var lastIndex: LogIndex { compacted.index.advanced(by: entries.count) }

    func entry(at index: LogIndex) -> Entry? {
        guard index > compacted.index, index <= lastIndex else { return nil }
        return entries[Int(index.rawValue - compacted.index.rawValue) - 1]
    }

    /// Replaces the state by an image. The log stays if it has the image's last entry.
    func install(_ image: Image) {
        self.image = image
        installs += 1
        if entry(at: image.last.index)?.term == image.last.term { return }

        compacted = image.last
        entries = []
        hardState.commit = image.last.index
    }

    /// Writes one `Ready` to the disk.
    func write(_ ready: Ready) {
        if let first = ready.appends.first {
            if first.index <= lastIndex { truncations += 1 }
            entries.removeLast(Int(lastIndex.rawValue + 1 - first.index.rawValue))
            entries += ready.appends
        }
        if let hardState = ready.hardState { self.hardState = hardState }
    }

    func compact(through index: LogIndex) {
        guard let entry = entry(at: index) else { return }
        entries.removeFirst(Int(index.rawValue - compacted.index.rawValue))
        compacted = EntryID(term: entry.term, index: index)
    }

    /// The state that a restart reads from the disk. Unless `keepAll` is set, older entries are left to `LogStorage`.
    func restored(keepAll: Bool) -> RestoredState {
        var state = RestoredState(
            hardState: hardState, configurationState: image.configuration, compacted: compacted,
            applied: image.last.index,
            entries: keepAll ? entries : entries.filter { $0.index > image.last.index })
        state.lastPairRecord = state.entries.last { $0.payload == TestDisk.pairRecord }?.index ?? .zero
        return state
    }

    func term(at index: LogIndex) throws(LogStorageError) -> Term {
        if index == compacted.index { return compacted.term }
        guard let entry = entry(at: index) else { throw index < compacted.index ? .compacted : .unavailable }
        return entry.term
    }

    func entries(from: LogIndex, to: LogIndex, bytesMax: Int) throws(LogStorageError) -> [Entry] {
        if isBusy { throw .temporarilyUnavailable }
        reads += 1
        if from <= compacted.index { throw .compacted }

        var result: [Entry] = []
        var bytes = 0
        var index = from
        while index < to, let entry = entry(at: index) {
            bytes += entry.sizeBytes
            if bytes > bytesMax, !result.isEmpty { break }
            result.append(entry)
            index = index.advanced(by: 1)
        }

        if result.isEmpty { throw .unavailable }
        return result
    }

    func snapshot() throws(LogStorageError) -> SnapshotMetadata {
        if isBusy || image.last.index < compacted.index || image.last.index == .zero { throw .temporarilyUnavailable }
        return SnapshotMetadata(
            configurationState: image.configuration, index: image.last.index, term: image.last.term)
    }
}

/// Encodes membership changes for the tests: the transition, then a step and a member for each change, one byte each.
/// An empty encoding leaves a joint configuration.
enum ChangeCodec {
    static func encode(_ change: ConfigurationChange) -> Bytes {
        if change.leavesJoint { return Bytes() }
        return Bytes(
            [change.transition.rawValue] + change.changes.flatMap { [$0.step.rawValue, UInt8($0.member.rawValue)] })
    }

    static func decode(_ payload: Bytes) -> ConfigurationChange {
        if payload.isEmpty { return .leaveJoint }

        let bytes = payload.array
        var changes: [ConfigurationChange.Single] = []
        for position in stride(from: 1, to: bytes.count, by: 2) {
            changes.append(.init(.init(rawValue: bytes[position])!, MemberID(UInt64(bytes[position + 1]))))
        }
        return ConfigurationChange(changes, transition: .init(rawValue: bytes[0])!)
    }
}
