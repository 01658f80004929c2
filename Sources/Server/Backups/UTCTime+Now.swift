package import BackupCore
import Glibc

extension UTCTime {
    package static var now: Int { time(nil) }
}
