import MartletIOInterfaces
import MartletPrimitives

/// Decides what follows the last valid record of the last segment: nothing, a torn append, or damaged records that had
/// been synced. WriteAheadLog.swift gives the reasoning.
struct TailExamination {
    private let reader: SegmentReader
    /// The end of the last valid record.
    private let start: Int
    private let isRecycled: Bool
    /// The end of the bytes that an interrupted append may have left.
    private var end: Int
    /// The search ends here. Reading the unwritten rest of a new segment would take most of a member's start.
    private let writtenEnd: Int

    init(_ reader: SegmentReader, at start: Int, isRecycled: Bool) {
        self.reader = reader
        self.start = start
        self.isRecycled = isRecycled
        end = start
        writtenEnd = min(reader.file.writtenEnd, reader.size)
    }

    /// The length of the torn tail after `examine`, or 0 if there is none.
    var tornBytes: Int { min(end, reader.size) - start }

    /// Returns the proof that the record at `start` was synced and damaged afterwards, or nil if there is no proof.
    mutating func examine() throws(IOError) -> String? {
        switch try reader.record(at: start) {
        case .valid: return "a record does not follow the one before it"
        case .brokenBody(let header):
            end = start + header.extent
            if try isWhole(bytes: RecordHeader.bytes + Int(header.length)) {
                return "a record was written whole and has changed since"
            }
        case .none:
            if try isWhole(bytes: RecordHeader.bytes) {
                return "a record's header was written whole and has changed since"
            }
        }

        var offset = start + 8
        while offset + RecordHeader.bytes <= reader.size {
            guard let found = try record(from: &offset) else { break }
            end = max(end, offset + found.header.extent)
            let provesSync = found.isValid && found.header.synced > start && found.header.synced <= offset
            if provesSync {
                return
                    "a record that had been synced is damaged: the one at offset \(offset) was appended after that sync"
            }
            offset += 8
        }

        if !isRecycled { end = max(end, try lastNonzero()) }
        return nil
    }

    /// Returns whether the `count` bytes from `start` on were certainly written completely. In a file filled with
    /// zeros, an incomplete write leaves a sector of zeros or a zero at the end.
    private func isWhole(bytes count: Int) throws(IOError) -> Bool {
        guard !isRecycled, let bytes = try reader.bytes(at: start, count: count) else { return false }
        if bytes[count - 1] == 0 { return false }

        var offset = 0
        while offset < count {
            let sectorEnd = min(count, ((start + offset) / 512 + 1) * 512 - start)
            if bytes[offset..<sectorEnd].allSatisfy({ $0 == 0 }) { return false }
            offset = sectorEnd
        }
        return true
    }

    /// Finds the next record of this segment at or after `offset`, and moves `offset` to it. Returns nil if there is
    /// none.
    func record(from offset: inout Int) throws(IOError) -> (header: RecordHeader, isValid: Bool)? {
        let step = 64 << 10
        while offset < writtenEnd, offset + RecordHeader.bytes <= reader.size {
            let count = min(step, reader.size - offset)
            guard let bytes = try reader.bytes(at: offset, count: count) else { return nil }

            var candidate: Int?
            var i = 0
            while i + RecordHeader.bytes <= count, candidate == nil {
                // The second word of a header holds the record type, so it is never zero.
                if bytes.number(at: i + 8, UInt64.self) != 0 {
                    let head = UnsafeRawBufferPointer(rebasing: bytes[i..<i + RecordHeader.bytes])
                    if reader.header(head) != nil { candidate = i }
                }
                i += 8
            }

            guard let candidate else {
                offset += (count - RecordHeader.bytes) / 8 * 8 + 8
                continue
            }

            offset += candidate
            switch try reader.record(at: offset) {
            case .valid(let header, _): return (header, true)
            case .brokenBody(let header): return (header, false)
            case .none: offset += 8
            }
        }
        return nil
    }

    /// The offset after the last nonzero byte of the file, or `start` if only zeros follow it.
    private func lastNonzero() throws(IOError) -> Int {
        var result = start
        var offset = start
        while offset < writtenEnd {
            let count = min(64 << 10, reader.size - offset)
            guard let bytes = try reader.bytes(at: offset, count: count) else { break }

            var last = count
            while last >= 8, bytes.number(at: last - 8, UInt64.self) == 0 { last -= 8 }
            while last > 0, bytes[last - 1] == 0 { last -= 1 }
            if last > 0 { result = offset + last }
            offset += count
        }
        return result
    }
}
