/// Keeps the start of a lag across restarts and changes of the leader.
///
/// A side file exists only while the lag is unusually long. It contains the lag's start as a calendar time in seconds.
/// An unreadable file still means that the backups lag, but since an unknown time.
struct LagMonitor: Sendable {
    /// The file's time is this much earlier than the lag's start, so that a restart never shortens a lag.
    private static let marginMilliseconds = 2000

    /// Set while the leader has no chain that is known to restore.
    var lossSince: Int?
    /// Set while another member leads that makes no continuous backups.
    private(set) var abandonedSince: Int?
    /// The start of an unusually long lag: the member's own, or that of its leader.
    private(set) var notedSince: Int?
    /// True if the lag began before this member led. Its cause may be a damaged file that a listing does not show, so
    /// only a new snapshot ends it.
    private(set) var isInherited = false
    private var savedSince: Int?
    private let usualMillisecondsMax: Int

    init(_ file: BackupNote, _ member: BackupMember, _ schedule: BackupSchedule) {
        usualMillisecondsMax = 3 * schedule.changesMilliseconds + 2000
        guard file != .missing else { return }

        var since = member.milliseconds - usualMillisecondsMax - 1
        if case .text(let text) = file, let seconds = UInt32(text.prefix { $0 != "\n" }) {
            since = min(since, member.milliseconds(at: Int(seconds)))
            savedSince = since
        } else {
            // An unreadable file counts as one with too late a time, so that it is written again.
            savedSince = member.milliseconds
        }
        notedSince = since
    }

    mutating func beginLeading(_ member: BackupMember) {
        lossSince = notedSince ?? member.milliseconds
        isInherited = notedSince != nil
        abandonedSince = nil
    }

    mutating func beginLoss(since: Int) { lossSince = min(lossSince ?? since, since) }

    mutating func endLoss() {
        lossSince = nil
        isInherited = false
    }

    /// Notes the member's own lag.
    mutating func note(since: Int?, _ member: BackupMember) {
        notedSince = since.flatMap { member.milliseconds - $0 > usualMillisecondsMax ? $0 : nil }
    }

    /// Adopts the lag that the leader has announced.
    mutating func follow(_ response: PeerSettings.Response) {
        guard let leader = response.announcement else {
            abandonedSince = nil
            return
        }
        guard leader.isContinuous else {
            abandonedSince = abandonedSince ?? notedSince ?? response.milliseconds
            return
        }

        abandonedSince = nil
        notedSince = leader.lagSeconds > 0 ? response.milliseconds - leader.lagSeconds * 1000 : nil
    }

    /// The new content of the file. It is written about once for an outage, to spare the disk.
    mutating func takeChangedNote(_ member: BackupMember) -> BackupNote? {
        guard let notedSince else { return savedSince.take() == nil ? nil : .missing }
        if let savedSince, savedSince <= notedSince { return nil }

        // A leader reports whole seconds, so the start wavers. The margin keeps the file from being written each time.
        let since = notedSince - Self.marginMilliseconds
        savedSince = since
        return .text("\(member.seconds - (member.milliseconds - since + 999) / 1000)\n")
    }
}
