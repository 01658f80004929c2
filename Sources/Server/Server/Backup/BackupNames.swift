import Glibc
import Primitives

/// The names of one member's backups, such as `martlet-8e9e05c52164694d-20260131T120000Z.snapshot`.
struct BackupNames {
    let prefix: String

    init(member: MemberID) { prefix = "martlet-\(member)-" }

    /// - Parameter seconds: The time of the backup, in seconds since 1970.
    func name(at seconds: Int) -> String {
        var (seconds, parts) = (seconds, tm())
        gmtime_r(&seconds, &parts)
        var text = [UInt8](repeating: 0, count: 64)
        let count = strftime(&text, text.count, "%Y%m%dT%H%M%SZ.snapshot", &parts)
        return prefix + String(decoding: text[..<count], as: UTF8.self)
    }

    /// Returns the time in a backup's name, in seconds since 1970; nil if the name is not that of a backup.
    func time(of name: String) -> Int? {
        let stamp = name.dropFirst(prefix.count)
        guard let date = Int32(stamp.prefix(8)), let time = Int32(stamp.dropFirst(9).prefix(6)) else { return nil }
        var parts = tm()
        (parts.tm_year, parts.tm_mon, parts.tm_mday) = (date / 10000 - 1900, date / 100 % 100 - 1, date % 100)
        (parts.tm_hour, parts.tm_min, parts.tm_sec) = (time / 10000, time / 100 % 100, time % 100)
        let seconds = timegm(&parts)
        return self.name(at: seconds) == name ? seconds : nil
    }
}
