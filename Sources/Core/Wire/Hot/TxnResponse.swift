/// `etcdserverpb.ResponseOp`: the response to one operation of a transaction.
///
/// The headers within a transaction's response are etcd's (`server/etcdserver/txn/txn.go`); clients can see them:
/// - Range, put and delete have a header with only the revision that the store had reached: the transaction's own after
///   the first change, the previous one before it.
/// - A nested transaction has a header that is present but empty.
/// - The server fills only the outermost header.
package enum ResponseOpModel: WireEncodable, Equatable, Sendable {
    case range(RangeResponse)
    case put(PutResponse)
    case deleteRange(DeleteRangeResponse)
    case txn(TxnResponse)

    package var encodedSize: Int {
        switch self {
        case .range(let response): ProtoSize.message(1, response)
        case .put(let response): ProtoSize.message(2, response)
        case .deleteRange(let response): ProtoSize.message(3, response)
        case .txn(let response): ProtoSize.message(4, response)
        }
    }

    package func write(to writer: inout ProtoWriter) {
        switch self {
        case .range(let response): writer.message(1, response)
        case .put(let response): writer.message(2, response)
        case .deleteRange(let response): writer.message(3, response)
        case .txn(let response): writer.message(4, response)
        }
    }
}

/// `etcdserverpb.TxnResponse`. A nested response has an empty header (see `ResponseOpModel`).
///
/// The size of a nested message is computed again at each level. The work is O(messages x depth), and the limits for
/// requests bound both (`ProtoLimits.txnDepthMax`).
package struct TxnResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    /// True if every compare held, so that the success operations ran.
    package var succeeded: Bool
    package var responses: [ResponseOpModel]

    package init(header: ResponseHeader = ResponseHeader(), succeeded: Bool, responses: [ResponseOpModel] = []) {
        self.header = header
        self.succeeded = succeeded
        self.responses = responses
    }

    package var encodedSize: Int {
        var size = ProtoSize.message(1, header) + ProtoSize.bool(2, succeeded)
        for response in responses { size += ProtoSize.message(3, response) }
        return size
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.bool(2, succeeded)
        for response in responses { writer.message(3, response) }
    }
}

/// `etcdserverpb.ResponseOp` over borrowed bytes, for clients.
package enum ResponseOpView {
    /// A response of an unknown kind.
    case empty
    case range(RangeResponseView)
    case put(PutResponseView)
    case deleteRange(DeleteRangeResponseView)
    case txn(TxnResponseView)

    /// - Parameter depth: The number of `TxnResponse` messages around this response.
    init(decoding bytes: UnsafeRawBufferPointer, depth: Int) throws(WireError) {
        self = .empty
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): self = .range(try RangeResponseView(decoding: try reader.bytes()))
            case .bytes(2): self = .put(try PutResponseView(decoding: try reader.bytes()))
            case .bytes(3): self = .deleteRange(try DeleteRangeResponseView(decoding: try reader.bytes()))
            case .bytes(4): self = .txn(try TxnResponseView(decoding: try reader.bytes(), depth: depth + 1))
            default: try reader.skip(tag)
            }
        }
    }
}

/// `etcdserverpb.TxnResponse` over borrowed bytes, for clients. Responses may be nested up to a depth of
/// `ProtoLimits.txnDepthMax`.
package struct TxnResponseView {
    package var header = ResponseHeader()
    package var succeeded = false
    package var responses: [ResponseOpView] = []

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        try self.init(decoding: bytes, depth: 1)
    }

    init(decoding bytes: UnsafeRawBufferPointer, depth: Int) throws(WireError) {
        if depth > ProtoLimits.txnDepthMax { throw .nestingTooDeep(offset: 0) }

        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .varint(2): succeeded = try reader.bool()
            case .bytes(3): responses.append(try ResponseOpView(decoding: try reader.bytes(), depth: depth))
            default: try reader.skip(tag)
            }
        }
    }
}
