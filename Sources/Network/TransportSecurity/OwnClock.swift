import Glibc
import MartletPrimitives

/// An error about a certificate shows this machine's date, because small machines often start with a wrong clock.
enum OwnClock {
    /// A part of a message. The log omits repeated messages, so the text must not change each second.
    static var text: String { "this machine's clock says \(UTCTime.day(time(nil)))" }
}
