/// A planted bug, to prove that `BackupChecker` finds it. Production's code knows none of them: the simulator changes
/// what goes into a turn.
package enum BackupBug: String, CaseIterable, Sendable {
    case trustSizes = "backup-trust-sizes"
    case forgetLag = "backup-forget-lag"
    case endAncestors = "backup-end-ancestors"
    case ignoreSettings = "backup-ignore-settings"
    case keepEnded = "backup-keep-ended"
    case ignoreRoom = "backup-ignore-room"
    case thinSmall = "backup-thin-small"
    case ignoreImages = "backup-ignore-images"
    case fillAtStop = "backup-fill-at-stop"

    /// The tests require that one of the seeds from 1 to this number finds each bug.
    package static let seedsMax: UInt64 = 150

    /// A description in one line.
    package var summary: String {
        switch self {
        case .trustSizes: "does not notice a truncated backup file"
        case .forgetLag: "forgets the lag of the backups at a restart"
        case .endAncestors: "treats every restore as the end of a history, even a rehearsal"
        case .ignoreSettings: "removes backups that another member's settings keep"
        case .keepEnded: "keeps all backups of an ended history, until the location is full"
        case .ignoreRoom: "lets the backups of a looping writer fill the disk"
        case .thinSmall: "thins a small history when other files fill the disk"
        case .ignoreImages: "lets a large history take the disk below 15 % free"
        case .fillAtStop: "sends the last changes into the room for a snapshot"
        }
    }

    /// The checker that must find the bug.
    package var checker: String {
        switch self {
        case .trustSizes, .forgetLag: "lag"
        case .endAncestors, .ignoreSettings: "removal"
        case .keepEnded: "room"
        case .ignoreRoom: "loop"
        case .thinSmall: "history"
        case .ignoreImages: "images"
        case .fillAtStop: "resume"
        }
    }
}
