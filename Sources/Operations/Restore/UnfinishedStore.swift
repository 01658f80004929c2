import Glibc
import MartletMemberCore

/// Removes the unfinished store if a signal interrupts a restore, because that file is not encrypted.
enum UnfinishedStore {
    private static let signals = [SIGINT, SIGTERM, SIGHUP, SIGQUIT]

    // These variables are set once, before the restore writes a file.
    /// The paths that a signal removes, in this order.
    nonisolated(unsafe) private static var paths: [UnsafeMutablePointer<CChar>] = []
    /// The directory of the new log. Once that exists, the first path is only emptied: a member would take a log
    /// without a store for its own, but refuses to start beside that file.
    nonisolated(unsafe) private static var log: UnsafeMutablePointer<CChar>?
    /// The open directory of a staged log, which a signal empties. A handler must not allocate, so it could not open
    /// one.
    nonisolated(unsafe) private static var stagedLog: OpaquePointer?

    /// Makes a signal remove the directories that the restore stages beside the old data.
    static func removeOnSignal(staged layout: DataLayout, logDirectory: String) {
        install([
            layout.restorePart, layout.restorePart + "-lock", layout.store, layout.snap, layout.member,
            layout.directory, logDirectory,
        ])
        guard mkdir(logDirectory, 0o700) == 0 else { return }
        stagedLog = fdopendir(open(logDirectory, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC))
    }

    /// Makes a signal remove what the restore creates in the member's own directory. Existing files stay.
    static func removeOnSignal(_ layout: DataLayout, logDirectory: String) {
        func isNew(_ path: String) -> Bool { access(path, F_OK) != 0 }
        guard isNew(layout.restorePart) else { return }

        if isNew(logDirectory) { log = strdup(logDirectory) }
        install(
            [layout.restorePart, layout.restorePart + "-lock", layout.snap, layout.member, layout.directory].filter(
                isNew))
    }

    /// Lets the last steps of a restore finish without interruption.
    static func ignoreSignals() { for number in signals { signal(number, SIG_IGN) } }

    private static func install(_ list: [String]) {
        paths = list.compactMap { strdup($0) }
        for number in signals {
            let earlier = signal(number) { number in
                if let log = UnfinishedStore.log, access(log, F_OK) == 0 {
                    _ = truncate(UnfinishedStore.paths[0], 0)
                } else {
                    while let directory = UnfinishedStore.stagedLog, let entry = readdir(directory) {
                        withUnsafePointer(to: &entry.pointee.d_name.0) { _ = unlinkat(dirfd(directory), $0, 0) }
                    }
                    for path in UnfinishedStore.paths where unlink(path) != 0 { rmdir(path) }
                }
                signal(number, SIG_DFL)
                raise(number)
            }

            // A signal that was ignored, as under nohup, stays ignored.
            if unsafeBitCast(earlier, to: Int.self) == unsafeBitCast(SIG_IGN, to: Int.self) { signal(number, SIG_IGN) }
        }
    }
}
