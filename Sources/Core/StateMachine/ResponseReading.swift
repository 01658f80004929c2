package import MartletMVCC
import MartletPrimitives
import MartletWire

/// A step of a response: encoded fields, and the rows that follow them.
package struct ResponseStep: ~Copyable {
    package let fields: [UInt8]
    /// The rows after the fields; nil if the response ends with the fields.
    package var plan: RangePlan?

    package init(fields: [UInt8], plan: consuming RangePlan?) {
        self.fields = fields
        self.plan = plan
    }
}

/// Reads the rows of a deferred response in two passes. The first pass finds their lengths, because a protobuf message
/// begins with its length. The second pass returns the rows. Every range is planned twice, so that memory does not grow
/// with the number of ranges. Owner: the reader's thread.
///
/// After `.wouldBlock`, plan `blockedRows` with another reader, `supply` the plan, and repeat the call.
package final class ResponseReading {
    private let response: DeferredResponse
    private let reader: StoreReader
    /// The length of the message or of the rows of each mark that has been measured.
    private var lengths: [Int] = []
    /// The messages that have begun and not ended: their marks, and their offsets in the response.
    private var open: [(mark: Int, start: Int)] = []
    /// The number of bytes that the measured marks add to the fields.
    private var added = 0

    /// The next mark to return. After the last step it is one more than the number of marks.
    private var next = 0
    /// The number of field bytes that were returned so far.
    private var offset = 0
    /// The encoded `more` and `count` that follow the last returned rows.
    private var pendingTrailer: [UInt8] = []
    /// The rows that the last call could not plan.
    package private(set) var blockedRows: DeferredRows?
    private var supplied: MovedPlan?

    package init(_ response: DeferredResponse, with reader: StoreReader) {
        self.response = response
        self.reader = reader
        lengths.reserveCapacity(response.marks.count)
    }

    /// The length of the response. Valid when everything has been measured.
    package var length: Int { response.fields.count + added }

    /// Provides the plan of `blockedRows`.
    package func supply(_ plan: MovedPlan) { supplied = plan }

    private func plan(_ rows: DeferredRows) throws(StoreError) -> RangePlan {
        if let plan = supplied.take() { return plan.take() }

        do throws(StoreError) {
            return try rows.plan(with: reader)
        } catch {
            blockedRows = rows
            throw error
        }
    }

    /// Measures the response up to the end of the next rows. Returns false when everything has been measured.
    package func measureNext() throws(StoreError) -> Bool {
        while lengths.count < response.marks.count {
            let mark = response.marks[lengths.count]
            switch mark.kind {
            case .begin:
                open.append((lengths.count, mark.offset + added))
                lengths.append(0)
            case .end:
                let (begin, start) = open.removeLast()
                lengths[begin] = mark.offset + added - start
                added += headSize(begin)
                lengths.append(0)
            case .rows(let rows):
                let plan = try plan(rows)
                let trailer = rows.isRange ? RangeResponseCodec.trailerSize(more: plan.more, count: plan.count) : 0
                lengths.append(plan.rowBytes + trailer)
                added += plan.rowBytes + trailer
                return true
            }
        }
        return false
    }

    /// The size of the tag and the length of the message that begins at a mark.
    private func headSize(_ index: Int) -> Int {
        guard case .begin(let number) = response.marks[index].kind else { return 0 }
        return ProtoSize.message(number, count: lengths[index]) - lengths[index]
    }

    /// Returns the next step of the response; nil after the end. Everything must have been measured.
    package func nextStep() throws(StoreError) -> ResponseStep? {
        let nextBefore = next
        let offsetBefore = offset
        do throws(StoreError) {
            return try advance()
        } catch {
            // The caller repeats the step after `.wouldBlock`.
            next = nextBefore
            offset = offsetBefore
            throw error
        }
    }

    private func advance() throws(StoreError) -> ResponseStep? {
        if next > response.marks.count { return nil }

        var fields: [UInt8] = []
        // The rows of the previous step end here.
        if next > 0, case .rows(let rows) = response.marks[next - 1].kind, rows.isRange {
            fields = pendingTrailer
        }

        while next < response.marks.count {
            let mark = response.marks[next]
            fields += response.fields[offset..<mark.offset]
            offset = mark.offset
            next += 1

            switch mark.kind {
            case .begin(let number): fields += Self.head(number, lengths[next - 1])
            case .end: break
            case .rows(let rows):
                let plan = try plan(rows)
                if rows.isRange { pendingTrailer = Self.trailer(more: plan.more, count: plan.count) }
                return ResponseStep(fields: fields, plan: plan)
            }
        }

        fields += response.fields[offset...]
        next += 1
        return ResponseStep(fields: fields, plan: nil)
    }

    private static func head(_ number: UInt32, _ count: Int) -> [UInt8] {
        encoded(ProtoSize.message(number, count: count) - count) { $0.messageHeader(number, count: count) }
    }

    package static func trailer(more: Bool, count: Int64) -> [UInt8] {
        encoded(RangeResponseCodec.trailerSize(more: more, count: count)) {
            RangeResponseCodec.writeTrailer(to: &$0, more: more, count: count)
        }
    }

    private static func encoded(_ size: Int, _ write: (inout ProtoWriter) -> Void) -> [UInt8] {
        Bytes(count: size) { buffer in
            var writer = ProtoWriter(buffer)
            write(&writer)
            writer.finish()
        }.array
    }

    /// Writes the whole response, which has `length` bytes.
    package func writeAll(into buffer: UnsafeMutableRawBufferPointer) throws(StoreError) {
        var writer = ProtoWriter(buffer)
        var start = 0
        while var step = try nextStep() {
            step.fields.withUnsafeBytes { writer.raw($0) }
            start += step.fields.count

            guard var plan = step.plan.take() else { break }
            let end = start + plan.rowBytes
            try plan.writeAll(into: UnsafeMutableRawBufferPointer(rebasing: buffer[start..<end]))
            start = end
            writer = ProtoWriter(UnsafeMutableRawBufferPointer(rebasing: buffer[end...]))
        }
        writer.finish()
    }
}

extension ApplyOutcome {
    /// Reads all rows, for callers that need the whole response in one buffer.
    package func complete(with makeReader: () throws(StoreError) -> StoreReader) throws(StoreError) -> ApplyOutcome {
        guard case .deferred(let response) = self else { return self }

        let reading = ResponseReading(response, with: try makeReader())
        while try reading.measureNext() {}
        return .response(
            try Bytes(count: reading.length) { (buffer) throws(StoreError) in try reading.writeAll(into: buffer) })
    }
}
