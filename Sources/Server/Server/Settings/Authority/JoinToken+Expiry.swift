import MartletPeers
import MartletPrimitives
import MartletTransportSecurity

extension JoinToken {
    var isExpired: Bool { MemberPKI.now > expiry }

    /// Returns the reason for refusing an expired token. `clock` names this process's clock in that message.
    func expiryText(clock: String) -> String {
        "the token has expired: it was valid until \(UTCTime.text(Int(expiry))), and \(clock) says "
            + UTCTime.text(Int(MemberPKI.now))
    }
}
