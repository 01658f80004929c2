package import MartletMVCC
import MartletPrimitives
import MartletWire

/// A response whose rows have not been read yet.
///
/// Every member applies each request, even when it replays the log. So applying a request does only the work of its
/// writes. The rows of the response are read only by the member that received the request, when it sends them
/// (`ResponseReading`). They are read as of the moment of their operation.
package struct DeferredResponse: Sendable {
    /// A position in the response where rows belong, or where a message around rows begins or ends.
    struct Mark: Sendable {
        enum Kind: Sendable {
            /// The beginning of an embedded message with this field number.
            case begin(UInt32)
            case end
            case rows(DeferredRows)
        }

        /// The number of bytes in `fields` before this position.
        var offset: Int
        let kind: Kind
    }

    /// The encoded fields, without rows. The headers of messages around rows are missing, too, because their length is
    /// not known yet.
    let fields: [UInt8]
    /// The positions of rows and of the messages around them, sorted by `offset`.
    let marks: [Mark]
    /// Protects the history that contains the rows.
    let pin: HistoryPin
}

/// Rows that have not been read yet.
package struct DeferredRows: Sendable {
    /// The encoded `RangeRequest`.
    let request: Bytes
    let point: ReadPoint
    /// The number of the field that contains the rows.
    let field: UInt32
    /// True if `more` and `count` follow the rows, as in a `RangeResponse`.
    let isRange: Bool

    /// The rows of a range in a transaction.
    init(_ request: RangeRequestView, in transaction: borrowing WriteTransaction) {
        self.init(request, current: transaction.point)
    }

    /// The rows of a range, which is read at `current` unless it names a revision.
    init(_ request: RangeRequestView, current: ReadPoint) {
        self.request = request.encoded()
        point = request.revision > 0 ? ReadPoint(request.revision) : current
        field = 2
        isRange = true
    }

    /// The rows for `prev_kv`: the versions that are about to be replaced.
    init(
        previous field: UInt32, key: UnsafeRawBufferPointer, end: UnsafeRawBufferPointer = .empty,
        in transaction: borrowing WriteTransaction
    ) {
        request = RangeRequestView(key: key, rangeEnd: end).encoded()
        point = transaction.point
        self.field = field
        isRange = false
    }

    /// Plans the rows. The caller must protect the history of `point`.
    package func plan(with reader: StoreReader) throws(StoreError) -> RangePlan {
        var plan: RangePlan?
        try request.withUnsafeBytes { (bytes) throws(StoreError) in
            guard let view = try? RangeRequestView(decoding: bytes) else {
                invariantFailed("a range that was encoded here cannot be read")
            }

            var query = RangeQuery(view)
            query.point = point
            query.rowField = field
            plan = try reader.plan(query)
        }
        return plan.take()!
    }
}

/// The field numbers of `etcdserverpb.ResponseOp`.
enum ResponseOpField {
    static let range: UInt32 = 1
    static let put: UInt32 = 2
    static let deleteRange: UInt32 = 3
    static let txn: UInt32 = 4
}

/// Builds a response while its request is applied.
struct ResponseBuilder {
    private var fields: [UInt8] = []
    private var marks: [DeferredResponse.Mark] = []

    /// Adds `size` bytes of encoded fields.
    private mutating func append(size: Int, _ write: (inout ProtoWriter) -> Void) {
        // The response to a compare-and-swap then needs one allocation, and not one for each field.
        if fields.isEmpty { fields.reserveCapacity(72) }

        let start = fields.count
        fields.append(contentsOf: repeatElement(0, count: size))
        fields.withUnsafeMutableBytes { bytes in
            var writer = ProtoWriter(UnsafeMutableRawBufferPointer(rebasing: bytes[start...]))
            write(&writer)
            writer.finish()
        }
    }

    private mutating func mark(_ kind: DeferredResponse.Mark.Kind) {
        marks.append(DeferredResponse.Mark(offset: fields.count, kind: kind))
    }

    mutating func bool(_ number: UInt32, _ value: Bool) {
        append(size: ProtoSize.bool(number, value)) { $0.bool(number, value) }
    }

    mutating func number(_ number: UInt32, _ value: Int64) {
        append(size: ProtoSize.int64(number, value)) { $0.int64(number, value) }
    }

    mutating func message(_ number: UInt32, _ message: some WireEncodable) {
        append(size: ProtoSize.message(number, message)) { $0.message(number, message) }
    }

    mutating func add(_ rows: DeferredRows) { mark(.rows(rows)) }

    /// Adds a `ResponseOp` to `TxnResponse.responses`. Its field `number` is the response, which ends with the rows.
    mutating func operation(_ number: UInt32, _ response: some WireEncodable, _ rows: DeferredRows?) {
        if let rows {
            return operation(number) { builder in
                builder.append(size: response.encodedSize) { response.write(to: &$0) }
                builder.add(rows)
            }
        }

        // Without rows the length is known, so the operation needs no marks.
        let size = ProtoSize.message(number, response)
        append(size: ProtoSize.message(3, count: size)) { writer in
            writer.messageHeader(3, count: size)
            writer.message(number, response)
        }
    }

    /// Adds a `ResponseOp` whose response is built by `body`.
    mutating func operation<E: Error>(_ number: UInt32, _ body: (inout ResponseBuilder) throws(E) -> Void) throws(E) {
        mark(.begin(3))
        mark(.begin(number))
        try body(&self)
        mark(.end)
        mark(.end)
    }

    /// Returns the finished response. `header` is its first field.
    consuming func finish(header: ResponseHeader, in store: Store) -> ApplyOutcome {
        finish(header: header) { store.pinHistory($0) }
    }

    /// - Parameter pin: Protects the oldest revision that the rows need.
    consuming func finish<E: Error>(
        header: ResponseHeader, pin: (Int64) throws(E) -> HistoryPin
    ) throws(E) -> ApplyOutcome {
        let size = ProtoSize.message(1, header)
        fields.insert(contentsOf: repeatElement(0, count: size), at: 0)
        fields.withUnsafeMutableBytes { bytes in
            var writer = ProtoWriter(UnsafeMutableRawBufferPointer(rebasing: bytes[..<size]))
            writer.message(1, header)
            writer.finish()
        }

        // The header moves all marks. One pin of the oldest revision protects all rows.
        var oldest = Int64.max
        for index in marks.indices {
            marks[index].offset += size
            if case .rows(let rows) = marks[index].kind {
                oldest = min(oldest, rows.point.wholeRevision)
            }
        }

        if marks.isEmpty { return .response(Bytes(fields)) }
        return .deferred(DeferredResponse(fields: fields, marks: marks, pin: try pin(oldest)))
    }
}
