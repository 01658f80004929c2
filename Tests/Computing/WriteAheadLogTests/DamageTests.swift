import MartletFakes
import MartletIOInterfaces
import MartletPrimitives
import MartletWriteAheadLog
import Testing

/// Tests damaged files. The damage is detected or harmless, and never causes a wrong entry or a trap.
@Suite struct DamageTests {
    /// A log of a few segments with its entries. It was written, and is read, with an empty page cache.
    struct Sample {
        let fileSystem: MemoryFileSystem
        let entries: [Entry]

        /// - Parameter close: true to close the log properly.
        init(seed: UInt64, count: Int, segmentBytes: Int, recycled: Bool = false, close: Bool) throws {
            var random = PRNG(seed: seed)
            fileSystem = MemoryFileSystem(seed: seed)
            var options = WALOptions(segmentBytes: segmentBytes, retainedBytes: 0, indexStrideBytes: 512)
            // With small blocks, old records remain after the end of a reused segment.
            options.geometry = DiskGeometry(blockBytes: 512)
            let log = try makeLog(fileSystem, options, salt: seed)

            var entries: [Entry] = []
            for i in 0..<count {
                let index = UInt64(i) + 1
                // Payloads contain no zero bytes, because trailing zeros would look like a torn write.
                let payload = Bytes((0..<random.next(in: 1..<400)).map { _ in UInt8(random.next(in: 1..<256)) })
                entries.append(testEntry(index, term: index / 7 + 1, payload: payload))
                if recycled { try log.truncatePrefix(through: LogIndex(index / 2)) }
                try log.append(
                    [entries[i]], hardState: i % 3 == 0 ? HardState(term: Term(index / 7 + 1), commit: .zero) : nil)
                try log.sync()
                fileSystem.evict()
            }

            self.entries = entries
            if close { try log.close() }
        }

        /// Recovers a damaged log. Returns nil if the log is refused. All recovered entries must be a prefix of the
        /// appended ones.
        func recover(_ damaged: MemoryFileSystem, after: LogIndex) throws -> (entries: [Entry], torn: Int)? {
            let recovered: WALRecovered
            do throws(WALError) {
                recovered = try WriteAheadLog.open(
                    in: "wal", damaged, expecting: testMetadata, after: after, options: WALOptions(segmentBytes: 4096)
                ).recovered
            } catch {
                #expect(error.code != .failed)
                #expect(error.file != nil)
                return nil
            }

            let expected = entries.drop { $0.index <= after }.prefix(recovered.entries.count)
            #expect(recovered.entries == Array(expected))
            return (recovered.entries, recovered.tornBytes)
        }

        /// The index before the first remaining entry.
        func base() throws -> LogIndex {
            let name = try #require(segmentPaths(fileSystem).first)
            return LogIndex(try #require(UInt64(name.dropLast(4).suffix(16), radix: 16)) - 1)
        }
    }

    @Test("Damage between two marks does not bring a replaced entry back")
    func damageBetweenMarks() throws {
        let fileSystem = MemoryFileSystem(seed: 1)
        let options = WALOptions(segmentBytes: 4096)
        func reopen() throws -> WriteAheadLog {
            try WriteAheadLog.open(in: "wal", fileSystem, expecting: testMetadata, after: .zero, options: options).log
        }

        var log = try makeLog(fileSystem, options, salt: 1)
        try log.append([testEntry(1, term: 1, payload: Bytes([1]))], hardState: HardState(term: Term(2), commit: .zero))
        try log.close()

        // A later term replaces entry 1.
        log = try reopen()
        try log.append([testEntry(1, term: 2, payload: Bytes(Array(repeating: 7, count: 64)))], hardState: nil)
        try log.close()

        // Entry 2 begins a second segment.
        log = try reopen()
        try log.append([testEntry(2, term: 2, payload: Bytes(Array(repeating: 9, count: 3500)))], hardState: nil)
        try log.close()

        // The damage hits the replacement.
        let paths = try segmentPaths(fileSystem)
        try #require(paths.count == 2)
        let bytes = try #require(fileSystem.contents(of: paths[0]))
        let place = try #require(bytes.firstRange(of: [UInt8](repeating: 7, count: 64)))
        fileSystem.flipBit(in: paths[0], atByte: place.lowerBound, bit: 0)

        #expect(throws: WALError.self) { try reopen() }
    }

    @Test("A truncated segment is refused and not taken for a torn tail")
    func everyTruncation() throws {
        let sample = try Sample(seed: 3, count: 30, segmentBytes: 4096, close: false)
        let paths = try segmentPaths(sample.fileSystem)
        #expect(paths.count > 1)

        for path in paths {
            let bytes = try #require(sample.fileSystem.contents(of: path))
            for length in 0..<bytes.count {
                let damaged = sample.fileSystem.copy(seed: 1)
                damaged.replaceContents(of: path, with: Array(bytes[..<length]))
                #expect(try sample.recover(damaged, after: .zero) == nil, "\(length) bytes of \(path)")
            }
        }
    }

    @Test("A properly closed log detects every relevant flipped bit", arguments: [false, true])
    func everyFlipAfterClose(recycled: Bool) throws {
        let sample = try Sample(seed: 5, count: 40, segmentBytes: 4096, recycled: recycled, close: true)
        let base = try sample.base()
        #expect(recycled == (base > .zero))
        let all = sample.entries.drop { $0.index <= base }.count

        var refused = 0
        for path in try segmentPaths(sample.fileSystem) {
            let bytes = try #require(sample.fileSystem.contents(of: path))
            for offset in bytes.indices {
                let damaged = sample.fileSystem.copy(seed: 1)
                damaged.flipBit(in: path, atByte: offset, bit: offset % 8)
                guard let result = try sample.recover(damaged, after: base) else {
                    refused += 1
                    continue
                }

                #expect(result.entries.count == all, "byte \(offset) of \(path)")
                #expect(offset >= 512)
            }
        }

        #expect(refused > 4096)
    }

    @Test("After a power failure without a mark, only the last append can be taken for torn", arguments: [false, true])
    func everyFlipAfterCrash(recycled: Bool) throws {
        let sample = try Sample(seed: 8, count: 40, segmentBytes: 4096, recycled: recycled, close: false)
        try sample.fileSystem.remove("wal/synced.mark")
        let base = try sample.base()
        let all = sample.entries.drop { $0.index <= base }.count

        var taken = 0
        for path in try segmentPaths(sample.fileSystem) {
            let bytes = try #require(sample.fileSystem.contents(of: path))
            for offset in bytes.indices {
                let damaged = sample.fileSystem.copy(seed: 1)
                damaged.flipBit(in: path, atByte: offset, bit: offset % 8)
                guard let result = try sample.recover(damaged, after: base) else { continue }
                #expect(result.entries.count >= all - 1, "byte \(offset) of \(path)")
                if result.entries.count < all { taken += 1 }
            }
        }

        // In a zero-filled file, nearly every flipped bit can be distinguished from a torn write. In a recycled file,
        // some cannot.
        if recycled {
            #expect(taken > 0)
        } else {
            #expect(taken < 4)
        }
    }

    @Test("Files mutated at random", arguments: 0..<150 as Range<UInt64>)
    func fuzz(seed: UInt64) throws {
        let sample = try Sample(
            seed: seed % 5, count: 30, segmentBytes: 4096, recycled: seed % 2 == 0, close: seed % 3 == 0)
        let base = try sample.base()
        let paths = try segmentPaths(sample.fileSystem)
        var random = PRNG(seed: seed)

        for _ in 0..<20 {
            let damaged = sample.fileSystem.copy(seed: 1)
            for _ in 0...random.next(in: 0..<3) {
                let path = paths[random.next(in: 0..<paths.count)]
                var bytes = try #require(damaged.contents(of: path))
                mutate(&bytes, with: try #require(sample.fileSystem.contents(of: paths[0])), &random)
                damaged.replaceContents(of: path, with: bytes)
            }

            _ = try sample.recover(damaged, after: base)
        }
    }

    private func mutate(_ bytes: inout [UInt8], with other: [UInt8], _ random: inout PRNG) {
        if bytes.isEmpty { return }
        let at = random.next(in: 0..<bytes.count)
        let count = random.next(in: 0..<min(700, bytes.count - at) + 1)

        switch random.next(in: 0..<7) {
        case 0: bytes[at] = UInt8(truncatingIfNeeded: random.next())
        case 1: for i in at..<at + count { bytes[i] = UInt8(truncatingIfNeeded: random.next()) }
        case 2: for i in at..<at + count { bytes[i] = 0 }
        case 3:
            // A part of another segment, at the same offset or at another one.
            let from = random.chance(oneIn: 2) ? at : random.next(in: 0..<other.count) & ~7
            let part = other[min(from, other.count)..<min(from + count, other.count)]
            bytes.replaceSubrange(at..<at + min(part.count, bytes.count - at), with: part.prefix(bytes.count - at))
        case 4:
            // A part of the same segment, at another offset.
            let to = random.next(in: 0..<bytes.count - count + 1) & ~7
            bytes.replaceSubrange(to..<to + count, with: Array(bytes[at..<at + count]))
        case 5: bytes.removeLast(count)
        default: bytes += [UInt8](repeating: UInt8(truncatingIfNeeded: random.next()), count: count)
        }
    }

    @Test func missingSegment() throws {
        let sample = try Sample(seed: 3, count: 40, segmentBytes: 4096, close: true)
        let paths = try segmentPaths(sample.fileSystem)
        #expect(paths.count >= 3)

        try sample.fileSystem.remove(paths[1])
        let error = walError { _ = try openLog(sample.fileSystem) }
        #expect(error?.code == .missingSegment)
        #expect(error?.file == paths[2])

        try sample.fileSystem.remove(paths[0])
        #expect(walError { _ = try openLog(sample.fileSystem) }?.code == .gap)
    }

    @Test func damagedMiddleNamesFileAndOffset() throws {
        let sample = try Sample(seed: 3, count: 40, segmentBytes: 4096, close: true)
        let path = try segmentPaths(sample.fileSystem)[0]
        sample.fileSystem.flipBit(in: path, atByte: 512 + 40, bit: 0)

        let error = walError { _ = try openLog(sample.fileSystem) }
        #expect(error?.code == .corrupt)
        #expect(error?.file == path)
        #expect(error?.offset == 512)
        #expect(error?.description.contains("\(path), offset 512") == true)
    }

    @Test("A record that was moved within its segment breaks the chain of checksums")
    func movedRecord() throws {
        let fileSystem = MemoryFileSystem(seed: 1)
        let log = try makeLog(fileSystem)
        try log.append((1...4).map { testEntry($0) })
        try log.sync()

        // The header has 512 bytes, and each record 48. The second record overwrites the third.
        let path = try segmentPaths(fileSystem)[0]
        var bytes = try #require(fileSystem.contents(of: path))
        bytes.replaceSubrange(512 + 96..<512 + 144, with: Array(bytes[512 + 48..<512 + 96]))
        fileSystem.replaceContents(of: path, with: bytes)

        let error = walError { _ = try openLog(fileSystem) }
        #expect(error?.code == .corrupt)
        #expect(error?.offset == 512 + 96)
    }

    @Test func foreignFiles() throws {
        let sample = try Sample(seed: 3, count: 10, segmentBytes: 4096, close: true)
        let path = try segmentPaths(sample.fileSystem)[0]
        let bytes = try #require(sample.fileSystem.contents(of: path))
        func code(_ change: (MemoryFileSystem) throws -> Void) throws -> WALError.Code? {
            let damaged = sample.fileSystem.copy(seed: 1)
            try change(damaged)
            return walError { _ = try openLog(damaged) }?.code
        }

        #expect(try code { $0.flipBit(in: path, atByte: 0, bit: 0) } == .wrongMagic)
        #expect(try code { $0.flipBit(in: path, atByte: 8, bit: 5) } == .corrupt)
        // Another format has another checksum too.
        #expect(try code { for byte in [8, 508] { $0.flipBit(in: path, atByte: byte, bit: 5) } } == .wrongVersion)
        #expect(try code { $0.flipBit(in: path, atByte: 100, bit: 5) } == .corrupt)
        #expect(try code { $0.replaceContents(of: path, with: Array(bytes[..<100])) } == .corrupt)
        #expect(try code { try $0.rename(path, to: "wal/0000000000000002-0000000000000001.wal") } == .corrupt)
        #expect(try code { _ = try $0.open("wal/other.wal", .create) } == .wrongMagic)

        let other = WALMetadata(clusterID: 1, memberID: MemberID(7))
        let error = walError {
            _ = try WriteAheadLog.open(in: "wal", sample.fileSystem, expecting: other, after: .zero)
        }
        #expect(error?.code == .wrongMember)
    }

    @Test("A torn append is cut off, and reported")
    func tornTail() throws {
        let sample = try Sample(seed: 3, count: 10, segmentBytes: 16384, close: false)

        // Removes the sync mark, because with the mark the file would count as damaged.
        try sample.fileSystem.remove("wal/synced.mark")
        let path = try #require(segmentPaths(sample.fileSystem).last)
        var bytes = try #require(sample.fileSystem.contents(of: path))
        let end = try #require(bytes.lastIndex { $0 != 0 }) + 1
        for i in end - 30..<end { bytes[i] = 0 }
        sample.fileSystem.replaceContents(of: path, with: bytes)

        let (log, recovered) = try openLog(sample.fileSystem)
        #expect(recovered.entries.count >= 9)
        #expect(recovered.tornBytes > 0)
        #expect(recovered.tornAt?.hasPrefix("\(path) at offset ") == true)

        let next = testEntry(log.lastIndex.rawValue + 1)
        try log.append([next])
        try log.close()
        let again = try openLog(sample.fileSystem).recovered
        #expect(again.entries == recovered.entries + [next])
        #expect(again.tornBytes == 0)
    }

    /// A write that fails stores a random part of its bytes, for example the first ones of the torn record's header.
    @Test("A write that fails while a torn tail is zeroed does not block the next start")
    func failedZeroing() throws {
        var failures = 0
        for seed in 0..<200 as Range<UInt64> {
            let fileSystem = MemoryFileSystem(seed: seed)
            let log = try makeLog(fileSystem, WALOptions(segmentBytes: 4096))
            try log.append([testEntry(1)])
            try log.sync()
            try log.append([testEntry(2, payload: Bytes([UInt8](repeating: 9, count: 16)))])

            let path = try #require(segmentPaths(fileSystem).last)
            var bytes = try #require(fileSystem.contents(of: path))
            let end = try #require(bytes.lastIndex { $0 != 0 }) + 1
            for i in end - 8..<end { bytes[i] = 0 }
            fileSystem.replaceContents(of: path, with: bytes)

            fileSystem.inject(MemoryFault(.write, after: 1 + Int(seed % 4)))
            if (try? openLog(fileSystem)) == nil { failures += 1 }

            fileSystem.clearFaults()
            #expect(try openLog(fileSystem).recovered.entries == [testEntry(1)], "seed \(seed)")
        }

        #expect(failures >= 100)
    }

    @Test("A record that cannot be read again is an error")
    func damageUnderTheOpenLog() throws {
        let fileSystem = MemoryFileSystem(seed: 1)
        let log = try makeLog(fileSystem)
        try log.append([testEntry(1), testEntry(2)])
        // The log has its last page in memory.
        try log.append([testEntry(3, payload: Bytes([UInt8](repeating: 1, count: 4096)))])
        try log.sync()

        let path = try segmentPaths(fileSystem)[0]
        fileSystem.flipBit(in: path, atByte: 512 + 48 + 41, bit: 3)

        #expect(try log.entries(from: LogIndex(1), to: LogIndex(2), bytesMax: 1) == [testEntry(1)])

        let error = walError { _ = try log.entries(from: LogIndex(1), to: LogIndex(3), bytesMax: 100) }
        #expect(error?.code == .corrupt)
        #expect(error?.offset == 512 + 48)
    }
}
