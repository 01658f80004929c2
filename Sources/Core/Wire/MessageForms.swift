package import MartletPrimitives

// This file contains the hand-written additions to the messages of Generated/Messages.swift.

extension AuthPermission {
    /// The values of `type`. Other numbers are kept, and grant nothing.
    package static let read: Int32 = 0
    package static let write: Int32 = 1
    package static let readWrite: Int32 = 2
}

extension DowngradeRequest {
    /// The known values of `action`.
    package enum Action: Int32, Sendable { case validate, enable, cancel }
}

/// An `AuthUserAddRequest` or an `AuthUserChangePasswordRequest`.
package struct AuthPasswordRequest: Equatable, Sendable {
    package var name = Bytes()
    /// The password in plain text. It is never encoded, so that it stays out of the log.
    package var password = Bytes()
    package var hasNoPassword = false
    /// The bcrypt hash in base64.
    package var hashedPassword = Bytes()

    package init() {}

    package init(decoding bytes: UnsafeRawBufferPointer, addsUser: Bool) throws(WireError) {
        if addsUser {
            let request = try AuthUserAddRequest(decoding: bytes)
            name = request.name
            password = request.password
            hashedPassword = request.hashedPassword
            hasNoPassword = request.options.hasNoPassword
        } else {
            let request = try AuthUserChangePasswordRequest(decoding: bytes)
            name = request.name
            password = request.password
            hashedPassword = request.hashedPassword
        }
    }

    /// Encodes the request for the log, without the password itself.
    package func encoded(addsUser: Bool) -> Bytes {
        guard addsUser else {
            return AuthUserChangePasswordRequest(name: name, hashedPassword: hashedPassword).encoded()
        }
        let options = AuthUserOptions(hasNoPassword: hasNoPassword)
        return AuthUserAddRequest(name: name, options: options, hashedPassword: hashedPassword).encoded()
    }
}

/// Any request that adds, changes or names a member.
package struct MemberRequest: Equatable, Sendable {
    /// The member's ID; 0 in a request that adds a member.
    package var id: UInt64
    package var peerURLs: [String]
    package var isLearner: Bool

    package init(id: UInt64 = 0, peerURLs: [String] = [], isLearner: Bool = false) {
        self.id = id
        self.peerURLs = peerURLs
        self.isLearner = isLearner
    }

    package static func add(decoding bytes: UnsafeRawBufferPointer) throws(WireError) -> MemberRequest {
        let request = try MemberAddRequest(decoding: bytes)
        return MemberRequest(peerURLs: request.peerURLs, isLearner: request.isLearner)
    }

    /// Decodes a `MemberUpdateRequest`, `MemberRemoveRequest`, `MemberPromoteRequest` or `MoveLeaderRequest`.
    package static func naming(decoding bytes: UnsafeRawBufferPointer) throws(WireError) -> MemberRequest {
        let request = try MemberUpdateRequest(decoding: bytes)
        return MemberRequest(id: request.id, peerURLs: request.peerURLs)
    }
}

/// `v3electionpb.LeaderResponse` over borrowed bytes.
package struct LeaderResponse: WireEncodable {
    package var header: ResponseHeader
    /// The leader's key and the value that it has proclaimed.
    package var keyValue: KeyValueView

    package init(header: ResponseHeader, keyValue: KeyValueView) {
        self.header = header
        self.keyValue = keyValue
    }

    package var encodedSize: Int { ProtoSize.message(1, header) + ProtoSize.message(2, keyValue) }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.message(2, keyValue)
    }
}
