import Glibc
import MartletFakes
import MartletIOInterfaces
import MartletPrimitives
import MartletWriteAheadLog
import Testing

/// Makes random calls to a log, and compares it with a model. All choices come from the seed.
struct LogDriver {
    let fileSystem: MemoryFileSystem
    private var options: WALOptions
    private var random: PRNG
    private(set) var model = LogModel()
    /// The last entry that the store has applied. Entries up to here were given to `truncatePrefix` or are part of a
    /// snapshot.
    private var truncated = LogIndex.zero
    private var log: WriteAheadLog?
    /// Counts the situations that occurred, so that a test can check them.
    private(set) var tornTails = 0
    private(set) var noSpace = 0
    private(set) var failures = 0
    private(set) var relieved = 0
    /// True if the disk is small and mostly almost full.
    private let isTight: Bool
    private var capacityBytes = 1 << 40
    /// True if the page cache is emptied before each call and each start.
    private let isCold: Bool
    /// A reader that runs at the next `readBack`, and the entries that the log had when the reader was made.
    private var lateRead: (reader: EntryReader, entries: [Entry])?

    init(seed: UInt64, isTight: Bool = false, isCold: Bool = false) {
        self.isCold = isCold
        self.isTight = isTight
        var random = PRNG(seed: seed)
        fileSystem = MemoryFileSystem(seed: random.next())

        options = WALOptions(
            segmentBytes: isTight ? 65536 : [4096, 8192, 32768][random.next(in: 0..<3)],
            retainedBytes: [0, 0, 20000][random.next(in: 0..<3)],
            indexStrideBytes: [1, 500, 4096][random.next(in: 0..<3)], recyclesSegments: !random.chance(oneIn: 3))
        if seed % 2 == 1 { options.zeroedAheadBytes = 2048 }
        if seed % 3 == 2 { options.paddedBytesMax = 768 }
        if isCold {
            let blockBytes = [512, 1024, 4096][random.next(in: 0..<3)]
            options.geometry = DiskGeometry(blockBytes: blockBytes, pageBytes: blockBytes << random.next(in: 0..<5))
        }

        self.random = random
        if isTight { fileSystem.setCapacity(bytes: capacityBytes) }
    }

    /// Makes one random call, or stops the process or the machine.
    mutating func step() throws {
        guard let log else { return try reopen() }

        if isCold { fileSystem.evict() }
        if isTight, random.chance(oneIn: 4) {
            // Other programs also use the disk.
            let free = Int(clamping: (try? fileSystem.freeBytes("wal")) ?? 0)
            let used = capacityBytes - free
            capacityBytes = used + [0, 3000, 10_000, 25_000, 70_000, 300_000, 1_000_000][random.next(in: 0..<7)]
            fileSystem.setCapacity(bytes: capacityBytes)
        }

        do {
            // The store has installed a snapshot, and the log does not know it yet.
            if log.lastIndex < truncated { return try restart(log) }
            switch random.next(in: 0..<24) {
            case 0..<10: try expectNoRead { try $0.append(log) }
            case 10..<15:
                try expectNoRead { _ in try log.sync() }
                model.sync()
            case 15..<18: try expectNoRead { _ in try log.reserveNextSegment() }
            case 18 where isTight && random.chance(oneIn: 2):
                if try log.releaseSpace(through: truncated) { relieved += 1 }
            case 18:
                // Only a part of the committed entries is removed, because members may still need the others.
                truncated = max(
                    truncated, LogIndex(UInt64(random.next(in: 0..<Int(log.hardState.commit.rawValue) + 1))))
                try log.truncatePrefix(through: truncated)
            case 19..<22: try readBack(log)
            case 22:
                if random.chance(oneIn: 4) {
                    truncated = log.lastIndex.advanced(by: random.next(in: 1..<50))
                    try restart(log)
                }
            default: try stop()
            }
        } catch let error as WALError {
            try failed(error, log)
        }
    }

    mutating func reopen() throws {
        log = nil
        lateRead = nil
        if isCold { fileSystem.evict() }

        do throws(WALError) {
            if try WriteAheadLog.exists(in: "wal", fileSystem) {
                let (log, recovered) = try WriteAheadLog.open(
                    in: "wal", fileSystem, expecting: testMetadata, after: truncated, options: options)
                if recovered.tornBytes > 0 { tornTails += 1 }
                model.adopt(recovered, after: truncated)
                self.log = log
            } else {
                // The log may only be missing if it was never used.
                #expect(model.durable == LogModel.Contents())
                model = LogModel()
                log = try WriteAheadLog.create(
                    in: "wal", fileSystem, metadata: testMetadata, salt: random.next(), options: options)
            }
        } catch {
            try failed(error, nil)
        }
    }

    /// Stops the process or the machine. All durable records must still exist afterwards.
    mutating func stop() throws {
        switch random.next(in: 0..<4) {
        case 0:
            try log?.close()
            model.sync()
        case 1: break
        default: fileSystem.crash()
        }

        log = nil
        try reopen()
    }

    mutating func crashAndReopen() throws {
        log = nil
        fileSystem.clearFaults()
        fileSystem.setCapacity(bytes: 1 << 40)
        capacityBytes = 1 << 40
        fileSystem.crash()
        try reopen()
    }

    private mutating func expectNoRead(_ call: (inout LogDriver) throws -> Void) throws {
        let reads = try fileSystem.readsWhenCold(blockBytes: options.geometry.blockBytes) { try call(&self) }
        #expect(!reads)
    }

    /// Whatever the log has done since, a reader returns the entries of its moment or no entries at all.
    private mutating func finishLateRead() throws {
        guard let (reader, entries) = lateRead.take() else { return }
        do throws(WALError) {
            let read = try reader.entries(from: entries[0].index, to: LogIndex(.max), bytesMax: .max)
            #expect(read == entries)
        } catch {
            // An injected fault may hit the reader.
            #expect(error.code == .unavailable || error.code == .failed)
        }
    }

    private mutating func append(_ log: WriteAheadLog) throws {
        var entries: [Entry] = []
        let commit = max(log.hardState.commit, truncated)
        var index = log.lastIndex.advanced(by: 1)
        // Sometimes the batch replaces entries that are not committed.
        if random.chance(oneIn: 5), log.lastIndex > commit {
            index = commit.advanced(by: 1 + random.next(in: 0..<Int(log.lastIndex.rawValue - commit.rawValue)))
        }

        for _ in 0..<random.next(in: 0..<8) {
            entries.append(
                Entry(
                    term: Term(UInt64(random.next(in: 1..<5))), index: index,
                    kind: EntryKind(rawValue: UInt8(random.next(in: 0..<3)))!, payload: payload()))
            index = index.advanced(by: 1)
        }

        var state: HardState?
        let last = entries.last?.index ?? log.lastIndex
        if random.chance(oneIn: 2) {
            let room = Int(last.rawValue - log.hardState.commit.rawValue)
            state = HardState(
                term: Term(UInt64(random.next(in: 0..<100))), vote: MemberID(UInt64(random.next(in: 0..<3))),
                commit: log.hardState.commit.advanced(by: random.next(in: 0..<room + 1)))
        }

        let before = model
        model.append(entries.map { .entry($0) } + (state.map { [.hardState($0)] } ?? []))
        do {
            try log.append(entries, hardState: state)
        } catch {
            if error.code == .noSpace || error.code == .batchTooLarge { model = before }
            throw error
        }
    }

    private mutating func payload() -> Bytes {
        let count =
            switch random.next(in: 0..<10) {
            case 0: 0
            case 1..<7: random.next(in: 1..<200)
            case 7, 8: random.next(in: 200..<2000)
            default: random.next(in: 2000..<9000)
            }
        if random.chance(oneIn: 6) { return Bytes([UInt8](repeating: 0, count: count)) }

        let pattern = random.next()
        // Unoptimised, a generic loop here would take longer than all the work of the log.
        return Bytes(count: count) { bytes in
            guard let start = bytes.baseAddress else { return }
            var offset = 0
            while offset < count {
                var word = pattern &* UInt64(offset + 1)
                memcpy(start + offset, &word, count - offset < 8 ? count - offset : 8)
                offset += 8
            }
        }
    }

    private mutating func restart(_ log: WriteAheadLog) throws {
        let position = EntryID(term: Term(9), index: truncated)
        let state = HardState(term: Term(9), vote: .none, commit: position.index)

        let before = model
        model.append([.restart(position, state)])
        do {
            try log.restart(after: position, hardState: state)
        } catch {
            if error.code == .noSpace { model = before }
            throw error
        }
    }

    private mutating func readBack(_ log: WriteAheadLog) throws {
        let contents = model.contents
        #expect(log.lastIndex == contents.last)
        #expect(log.hardState == contents.hardState)
        #expect(log.firstIndex <= max(truncated, contents.base.index).advanced(by: 1))

        let held = contents.entries(after: LogIndex(log.firstIndex.rawValue - 1))
        for entry in held { #expect(log.term(at: entry.index) == entry.term) }
        if held.isEmpty { return }

        if isCold {
            try finishLateRead()
            lateRead = (try log.makeReader(), held)
        }

        let low = random.next(in: 0..<held.count)
        let high = random.next(in: low..<held.count + 1)
        let bytesMax = random.chance(oneIn: 2) ? Int.max : random.next(in: 0..<3000)
        let end = high < held.count ? held[high].index : log.lastIndex.advanced(by: 1)
        let read = try log.entries(from: held[low].index, to: end, bytesMax: bytesMax)

        #expect(read == Array(held[low..<low + read.count]))
        if high > low {
            #expect(!read.isEmpty)
            let bytes = read.reduce(0) { $0 + $1.payload.count }
            #expect(bytes <= bytesMax || read.count == 1)
            if low + read.count < high { #expect(bytes + held[low + read.count].payload.count > bytesMax) }
        }
    }

    private mutating func failed(_ error: WALError, _ log: WriteAheadLog?) throws {
        switch error.code {
        case .noSpace:
            noSpace += 1
            // There may be room again, or the process may be stopped.
            if random.chance(oneIn: 3) { fileSystem.clearFaults() }
        case .unavailable:
            // Only an injected fault keeps a reader from opening a segment of the log.
            #expect([MemoryFault.inputOutputError, MemoryFault.noSpace].contains(error.cause?.errno))
        case .failed:
            failures += 1
            if let log {
                #expect(walError { try log.sync() } == error)
                #expect(walError { try log.append([testEntry(1)]) } == error)
                #expect(walError { try log.truncatePrefix(through: .zero) } == error)
                #expect(log.failure == error)
            }

            self.log = nil
            fileSystem.clearFaults()
            if random.chance(oneIn: 2) { fileSystem.crash() }
            try reopen()
        default: throw error
        }
    }
}
