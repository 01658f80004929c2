package import Primitives

/// The requests of `etcdserverpb.Auth` that contain only names: a user, a role, or a user followed by a role.
package struct AuthNamesRequest: WireEncodable, Equatable, Sendable {
    package var first: Bytes
    package var second: Bytes

    package init(_ first: Bytes = Bytes(), _ second: Bytes = Bytes()) {
        self.first = first
        self.second = second
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): first = try reader.text()
            case .bytes(2): second = try reader.text()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        ProtoSize.bytes(1, count: first.count) + ProtoSize.bytes(2, count: second.count)
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, first)
        writer.bytes(2, second)
    }
}

/// `etcdserverpb.AuthUserAddRequest` and `AuthUserChangePasswordRequest`, with the fields of both. The latter has no
/// options, and its hash has a different field number.
package struct AuthPasswordRequest: Equatable, Sendable {
    package var name = Bytes()
    /// The password in plain text. It is never encoded, so that it stays out of the log.
    package var password = Bytes()
    package var hasNoPassword = false
    /// The bcrypt hash in base64.
    package var hashedPassword = Bytes()

    package init() {}

    /// - Parameter addsUser: the request is an `AuthUserAddRequest`.
    package init(decoding bytes: UnsafeRawBufferPointer, addsUser: Bool) throws(WireError) {
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): name = try reader.text()
            case .bytes(2): password = try reader.text()
            case .bytes(3) where addsUser:
                hasNoPassword = try AuthUserOptions(decoding: try reader.bytes()).hasNoPassword
            case .bytes(Self.hashNumber(addsUser: addsUser)): hashedPassword = try reader.text()
            default: try reader.skip(tag)
            }
        }
    }

    private static func hashNumber(addsUser: Bool) -> UInt32 { addsUser ? 4 : 3 }

    /// The request for the log: without the password itself.
    package func encoded(addsUser: Bool) -> Bytes {
        let hashNumber = Self.hashNumber(addsUser: addsUser)
        let options = AuthUserOptions(hasNoPassword: hasNoPassword)
        let size =
            ProtoSize.bytes(1, count: name.count) + (addsUser ? ProtoSize.message(3, options) : 0)
            + ProtoSize.bytes(hashNumber, count: hashedPassword.count)
        return Bytes(count: size) { buffer in
            var writer = ProtoWriter(buffer)
            writer.bytes(1, name)
            if addsUser { writer.message(3, options) }
            writer.bytes(hashNumber, hashedPassword)
            writer.finish()
        }
    }
}

/// `etcdserverpb.AuthenticateRequest`, and `InternalAuthenticateRequest`, which replaces the checked password by a token.
package struct AuthenticateRequest: WireEncodable, Equatable, Sendable {
    package var name: Bytes
    package var password: Bytes
    /// The random part of the new token.
    package var simpleToken: Bytes

    package init(name: Bytes = Bytes(), password: Bytes = Bytes(), simpleToken: Bytes = Bytes()) {
        self.name = name
        self.password = password
        self.simpleToken = simpleToken
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): name = try reader.text()
            case .bytes(2): password = try reader.text()
            case .bytes(3): simpleToken = try reader.text()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        ProtoSize.bytes(1, count: name.count) + ProtoSize.bytes(2, count: password.count)
            + ProtoSize.bytes(3, count: simpleToken.count)
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, name)
        writer.bytes(2, password)
        writer.bytes(3, simpleToken)
    }
}

/// `etcdserverpb.AuthRoleGrantPermissionRequest`.
package struct AuthGrantPermissionRequest: WireEncodable, Equatable, Sendable {
    package var role: Bytes
    package var permission: AuthPermission?

    package init(role: Bytes = Bytes(), permission: AuthPermission? = nil) {
        self.role = role
        self.permission = permission
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): role = try reader.text()
            case .bytes(2): permission = try AuthPermission(decoding: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        ProtoSize.bytes(1, count: role.count) + (permission.map { ProtoSize.message(2, $0) } ?? 0)
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, role)
        if let permission { writer.message(2, permission) }
    }
}

/// `etcdserverpb.AuthRoleRevokePermissionRequest`.
package struct AuthRevokePermissionRequest: WireEncodable, Equatable, Sendable {
    package var role: Bytes
    package var key: Bytes
    package var rangeEnd: Bytes

    package init(role: Bytes = Bytes(), key: Bytes = Bytes(), rangeEnd: Bytes = Bytes()) {
        self.role = role
        self.key = key
        self.rangeEnd = rangeEnd
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): role = try reader.text()
            case .bytes(2): key = Bytes(copying: try reader.bytes())
            case .bytes(3): rangeEnd = Bytes(copying: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        ProtoSize.bytes(1, count: role.count) + ProtoSize.bytes(2, count: key.count)
            + ProtoSize.bytes(3, count: rangeEnd.count)
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, role)
        writer.bytes(2, key)
        writer.bytes(3, rangeEnd)
    }
}

extension ProtoReader {
    /// The bytes of a `string` field, which must be UTF-8.
    fileprivate mutating func text() throws(WireError) -> Bytes { Bytes(utf8: try string()) }
}
