package import Primitives

/// `authpb.Permission`: a right to a key or to a range of keys.
package struct AuthPermission: WireEncodable, Hashable, Sendable {
    package static let read: Int32 = 0
    package static let write: Int32 = 1
    package static let readWrite: Int32 = 2

    /// `read`, `write` or `readWrite`. Other numbers are kept, and grant nothing.
    package var type: Int32
    package var key: Bytes
    /// Empty for `key` alone; one zero byte for all keys from `key` on.
    package var rangeEnd: Bytes

    package init(type: Int32 = read, key: Bytes = Bytes(), rangeEnd: Bytes = Bytes()) {
        self.type = type
        self.key = key
        self.rangeEnd = rangeEnd
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): type = try reader.int32()
            case .bytes(2): key = Bytes(copying: try reader.bytes())
            case .bytes(3): rangeEnd = Bytes(copying: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        ProtoSize.int32(1, type) + ProtoSize.bytes(2, count: key.count) + ProtoSize.bytes(3, count: rangeEnd.count)
    }

    package func write(to writer: inout ProtoWriter) {
        writer.int32(1, type)
        writer.bytes(2, key)
        writer.bytes(3, rangeEnd)
    }
}

/// `authpb.User`.
package struct AuthUser: WireEncodable, Hashable, Sendable {
    package var name: Bytes
    /// The bcrypt hash; empty for a user without a password.
    package var password: Bytes
    /// In ascending order.
    package var roles: [Bytes]
    /// True if the user can authenticate only with a certificate.
    package var hasNoPassword: Bool

    package init(name: Bytes = Bytes(), password: Bytes = Bytes(), roles: [Bytes] = [], hasNoPassword: Bool = false) {
        self.name = name
        self.password = password
        self.roles = roles
        self.hasNoPassword = hasNoPassword
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): name = Bytes(copying: try reader.bytes())
            case .bytes(2): password = Bytes(copying: try reader.bytes())
            case .bytes(3): roles.append(Bytes(copying: try reader.bytes()))
            case .bytes(4): hasNoPassword = try AuthUserOptions(decoding: try reader.bytes()).hasNoPassword
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        var size = ProtoSize.bytes(1, count: name.count) + ProtoSize.bytes(2, count: password.count)
        for role in roles { size += ProtoSize.message(3, count: role.count) }
        return size + ProtoSize.message(4, AuthUserOptions(hasNoPassword: hasNoPassword))
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, name)
        writer.bytes(2, password)
        for role in roles { writer.message(3, role) }
        writer.message(4, AuthUserOptions(hasNoPassword: hasNoPassword))
    }
}

/// `authpb.UserAddOptions`.
package struct AuthUserOptions: WireEncodable, Hashable, Sendable {
    package var hasNoPassword: Bool

    package init(hasNoPassword: Bool) { self.hasNoPassword = hasNoPassword }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        hasNoPassword = false
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): hasNoPassword = try reader.bool()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int { ProtoSize.bool(1, hasNoPassword) }
    package func write(to writer: inout ProtoWriter) { writer.bool(1, hasNoPassword) }
}

/// `authpb.Role`.
package struct AuthRole: WireEncodable, Hashable, Sendable {
    package var name: Bytes
    /// In ascending order of their keys.
    package var permissions: [AuthPermission]

    package init(name: Bytes = Bytes(), permissions: [AuthPermission] = []) {
        self.name = name
        self.permissions = permissions
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): name = Bytes(copying: try reader.bytes())
            case .bytes(2): permissions.append(try AuthPermission(decoding: try reader.bytes()))
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        permissions.reduce(ProtoSize.bytes(1, count: name.count)) { $0 + ProtoSize.message(2, $1) }
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, name)
        for permission in permissions { writer.message(2, permission) }
    }
}
