import Glibc
package import MartletPrimitives

extension UTCTime {
    package static var now: Int { time(nil) }
}
