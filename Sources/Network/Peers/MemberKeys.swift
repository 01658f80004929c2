import MartletPrimitives
import MartletTransport
import MartletTransportSecurity
import NIOConcurrencyHelpers

/// The digests of the public keys by which members are admitted, as callers and when they are dialled. Used by any
/// thread.
final class MemberKeys: Sendable {
    private let keys = NIOLockedValueBox<[MemberID: [UInt8]]>([:])

    func set(_ new: [MemberID: [UInt8]]) { keys.withLockedValue { $0 = new } }

    func key(of member: MemberID) -> [UInt8]? { keys.withLockedValue { $0[member] } }

    /// Throws unless the certificate has the key of `member`.
    func check(_ certificate: PeerCertificate?, of member: MemberID) throws(RPCStatus) {
        guard let key = key(of: member) else {
            throw RPCStatus(.unavailable, "no key of member \(member) is known yet")
        }
        guard certificate?.keyDigest == key else {
            throw RPCStatus(.permissionDenied, "the certificate does not have the key of member \(member)")
        }
    }
}
