import Glibc
package import MartletBackupCore

extension UTCTime {
    package static var now: Int { time(nil) }
}
