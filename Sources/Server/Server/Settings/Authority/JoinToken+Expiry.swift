import MartletPeers
import MartletTransportSecurity

extension JoinToken {
    var isExpired: Bool { MemberPKI.now > expiry }

    /// Returns the reason for refusing an expired token. `clock` names this process's clock in that message.
    func expiryText(clock: String) -> String {
        "the token has expired: it was valid until \(CalendarText.second(expiry)), and \(clock) says "
            + CalendarText.second(MemberPKI.now)
    }
}
