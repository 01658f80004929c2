package import Primitives

/// The responses of `etcdserverpb.Auth` that consist of a header and a list: of roles or users, or of permissions.
package struct AuthListResponse<Element: WireEncodable>: WireEncodable {
    package var header: ResponseHeader
    package var elements: [Element]

    package init(header: ResponseHeader, elements: [Element]) {
        self.header = header
        self.elements = elements
    }

    package var encodedSize: Int {
        elements.reduce(ProtoSize.message(1, header)) { $0 + ProtoSize.message(2, $1) }
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        for element in elements { writer.message(2, element) }
    }
}

/// A name in a list. It is encoded even if it is empty.
package struct AuthName: WireEncodable, Equatable, Sendable {
    package var bytes: Bytes

    package init(_ bytes: Bytes) { self.bytes = bytes }

    package var encodedSize: Int { bytes.count }
    package func write(to writer: inout ProtoWriter) { bytes.withUnsafeBytes { writer.raw($0) } }
}

/// The responses of `etcdserverpb.Auth` that consist of a header alone.
package struct AuthResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader

    package init(header: ResponseHeader) { self.header = header }

    package var encodedSize: Int { ProtoSize.message(1, header) }
    package func write(to writer: inout ProtoWriter) { writer.message(1, header) }
}

/// `etcdserverpb.AuthStatusResponse`.
package struct AuthStatusResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var isEnabled: Bool
    package var authRevision: UInt64

    package init(header: ResponseHeader, isEnabled: Bool, authRevision: UInt64) {
        self.header = header
        self.isEnabled = isEnabled
        self.authRevision = authRevision
    }

    package var encodedSize: Int {
        ProtoSize.message(1, header) + ProtoSize.bool(2, isEnabled) + ProtoSize.uint64(3, authRevision)
    }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.bool(2, isEnabled)
        writer.uint64(3, authRevision)
    }
}

/// `etcdserverpb.AuthenticateResponse`.
package struct AuthenticateResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var token: Bytes

    package init(header: ResponseHeader, token: Bytes) {
        self.header = header
        self.token = token
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init(header: ResponseHeader(), token: Bytes())
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): header = try ResponseHeader(decoding: try reader.bytes())
            case .bytes(2): token = Bytes(copying: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int { ProtoSize.message(1, header) + ProtoSize.bytes(2, count: token.count) }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.bytes(2, token)
    }
}
