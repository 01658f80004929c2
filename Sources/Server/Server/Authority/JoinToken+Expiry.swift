import MartletPeers
import MartletTransportSecurity

extension JoinToken {
    var isExpired: Bool { MemberPKI.now > expiry }

    /// The reason for refusing an expired token. `clock` says whose clock this process has.
    func expiryText(clock: String) -> String {
        "the token has expired: it was valid until \(CalendarText.second(expiry)), and \(clock) says "
            + CalendarText.second(MemberPKI.now)
    }
}
