import MartletPrimitives
package import MartletWire

/// An `AuthUser` in the form that the table changes. It has the same encoding.
package struct StoredUser: WireEncodable, Sendable {
    let name: Bytes
    var password: Bytes
    let hasNoPassword: Bool
    var roles: EncodedList<AuthName>

    init(_ user: AuthUser) {
        name = user.name
        password = user.password
        hasNoPassword = user.options.hasNoPassword
        roles = EncodedList(user.roles.map { AuthName($0) })
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) { self.init(try AuthUser(decoding: bytes)) }

    private var options: AuthUserOptions { AuthUserOptions(hasNoPassword: hasNoPassword) }

    var value: AuthUser {
        AuthUser(name: name, password: password, roles: roles.elements.map(\.bytes), options: options)
    }

    func has(role: Bytes) -> Bool { !roles.positions(of: role).isEmpty }

    package var encodedSize: Int {
        AuthUser(name: name, password: password, options: options).encodedSize + roles.bytes.count
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, name)
        writer.bytes(2, password)
        roles.bytes.withUnsafeBytes { writer.raw($0) }
        writer.message(4, options)
    }
}

/// An `AuthRole` in the form that the table changes. It has the same encoding.
package struct StoredRole: WireEncodable, Sendable {
    let name: Bytes
    var permissions: EncodedList<AuthPermission>

    init(_ role: AuthRole) {
        name = role.name
        permissions = EncodedList(role.permissions)
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) { self.init(try AuthRole(decoding: bytes)) }

    var value: AuthRole { AuthRole(name: name, permissions: permissions.elements) }

    /// The positions of the permissions with exactly this range, in ascending order.
    func positions(key: Bytes, rangeEnd: Bytes) -> [Int] {
        permissions.positions(of: key).filter { permissions[$0].rangeEnd == rangeEnd }
    }

    package var encodedSize: Int { AuthRole(name: name).encodedSize + permissions.bytes.count }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, name)
        permissions.bytes.withUnsafeBytes { writer.raw($0) }
    }
}

/// A name in a list. It is encoded even if it is empty.
struct AuthName: ListElement {
    let bytes: Bytes

    init(_ bytes: Bytes) { self.bytes = bytes }

    var encodedSize: Int { bytes.count }
    func write(to writer: inout ProtoWriter) { bytes.withUnsafeBytes { writer.raw($0) } }

    static var fieldNumber: UInt32 { 3 }
    var sortKey: Bytes { bytes }
    init(decoding bytes: UnsafeRawBufferPointer) { self.init(Bytes(copying: bytes)) }
}

extension AuthPermission: ListElement {
    static var fieldNumber: UInt32 { 2 }
    var sortKey: Bytes { key }
}
