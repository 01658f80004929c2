// FileFuzzing: feeds damaged files to the readers of files that users supply, for `make fuzz` and for seeded tests.
//
// Random bytes would fail a reader's first check. So an input is a list of edits to a valid sample (`SampleFiles`), and
// it may ask for the checksums to be recomputed (`Resealing`).
//
// Owner thread: none.
//
// Invariants: a reader returns or throws. It never traps, and never reads outside of its buffers.

import MartletEtcdFormats
import MartletFakes
import MartletIOInterfaces
import MartletLeasing
import MartletMVCC
import MartletPrimitives
import MartletSnapshots
import MartletStateMachine
import MartletWire

/// A file format and its reader.
package enum FileFuzzTarget: CaseIterable, Sendable {
    /// etcd's store and its saved snapshots.
    case bolt
    case etcdLog
    /// The `.snap` file with etcd's members.
    case etcdMembers
    /// A snapshot in Martlet's format.
    case snapshot
    /// A request to the gateway.
    case json

    /// A sound file of this format.
    package var sample: [UInt8] { Self.samples[Self.allCases.firstIndex(of: self) ?? 0].bytes }

    /// The samples, each with the offsets that edits can choose. Long runs of zeros are left out, because most of a
    /// bbolt file is padding.
    private static let samples: [(bytes: [UInt8], offsets: [Int])] = allCases.map { target in
        let bytes: [UInt8] = SampleFiles.shared.bytes(of: target)
        return (bytes, bytes.indices.filter { offset in bytes[max(0, offset - 16)...offset].contains { $0 != 0 } })
    }

    /// The sample after the edits in `input`.
    ///
    /// An edit is a position (2 bytes), an operation (1 byte), and 1 to 8 bytes of data. Most operations overwrite
    /// bytes. Some insert or remove bytes, or truncate the file.
    package func edited(by input: some Collection<UInt8>, reseals: Bool) -> [UInt8] {
        var (bytes, offsets) = Self.samples[Self.allCases.firstIndex(of: self) ?? 0]
        var rest: ArraySlice<UInt8> = Array(input)[...]

        while let low = rest.popFirst(), let high = rest.popFirst(), let operation = rest.popFirst() {
            let start: Int = min(offsets[(Int(high) << 8 | Int(low)) % offsets.count], bytes.count)
            let data: ArraySlice<UInt8> = rest.prefix(Int(operation & 7) + 1)
            let end: Int = min(start + data.count, bytes.count)
            rest = rest.dropFirst(data.count)

            switch operation {
            case 0xff: bytes.removeSubrange(start...)
            case 0xf0...: bytes.removeSubrange(start..<end)
            case 0xe0...: bytes.insert(contentsOf: data, at: start)
            default: bytes.replaceSubrange(start..<end, with: data)
            }
        }

        if reseals { Resealing.reseal(&bytes, as: self) }
        return bytes
    }

    /// Reads a file as far as the product does, and returns a summary of its contents.
    package func read(_ bytes: [UInt8]) throws -> String {
        let backend: MemoryBackend = MemoryBackend()
        switch self {
        case .json: return try Self.readRequests(bytes)
        case .snapshot:
            let restore: SnapshotRestore = try SnapshotRestore(into: backend)
            try restore.append(Bytes(bytes))
            _ = try restore.finish()
            return try Self.summary(of: backend, after: [])
        case .bolt, .etcdLog, .etcdMembers:
            let files: MemoryFileSystem = SampleFiles.shared.etcd.copy(seed: 0)
            files.replaceContents(of: SampleFiles.shared.path(of: self), with: bytes)
            let directory: EtcdDirectory = try EtcdDirectory(
                snapDirectory: SampleFiles.snapDirectory, logDirectory: SampleFiles.logDirectory, files,
                options: EtcdDirectory.Options(learnersMax: 1) { _ in "hash" })

            _ = try directory.store.checksum()
            try directory.store.copy(into: backend) { _ in }
            return try Self.summary(of: backend, after: directory.entries)
        }
    }

    /// Opens a store and applies entries to it, as a conversion does.
    private static func summary(of backend: MemoryBackend, after entries: [Entry]) throws -> String {
        let store: Store = try Store.open(backend: backend)
        let state: StateMachine = try StateMachine(store: store, lessor: Lessor(), identity: SampleFiles.identity)

        for entry in entries {
            if entry.kind == .normal {
                _ = try state.apply(index: entry.index, term: entry.term, payload: entry.payload, now: 0)
            } else {
                _ = try state.applyChange(
                    index: entry.index, term: entry.term, kind: entry.kind, payload: entry.payload, now: 0)
            }
        }

        let hash: UInt32 = try store.makeReader().hashKV(revision: 0).hash
        let members: Int = try StateMachine.members(in: store).members.count
        return "entry \(store.appliedIndex), revision \(store.currentRevision), \(members) members, hash \(hash)"
    }

    /// Reads transactions and writes them as JSON again, so that the writer runs on every message that the reader
    /// accepts.
    private static func readRequests(_ bytes: [UInt8]) throws -> String {
        let type: APISchema.MessageType = SampleFiles.requestType(.txn)
        var reader: JSONRequestReader = JSONRequestReader(bytes, type: type)
        var output: [UInt8] = []

        while let message = try reader.next() {
            var writer: JSONMessageWriter = JSONMessageWriter(type)
            try message.withUnsafeBytes { try writer.write($0, isLast: true, to: &output) }
        }
        return String(decoding: output, as: UTF8.self)
    }
}

/// Runs one input of the fuzzer. Its first byte selects the format, and whether the checksums are recomputed.
package func fuzzFiles(_ input: UnsafeRawBufferPointer) {
    guard let choice = input.first else { return }
    let target: FileFuzzTarget = FileFuzzTarget.allCases[Int(choice >> 2) % FileFuzzTarget.allCases.count]
    _ = try? target.read(target.edited(by: input.dropFirst(), reseals: choice & 3 != 0))
}
