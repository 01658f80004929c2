import Glibc
import MartletDiagnosis
import MartletHost
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO
import MartletToolSupport
import MartletTransportSecurity

/// A `NotificationLedger` and its files, which are JSON. One run at a time holds them.
///
/// The whole ledger is in memory, below /run, so that a quiet run writes nothing to the disk, and a disk that has
/// become read-only is still reported. The part that must survive a reboot is also copied to the disk. While /run
/// is full, that copy has the whole ledger.
package final class LedgerFiles {
    private static let memoryDirectory = "/run/martlet-doctor"
    private static let diskDirectory = "/var/lib/martlet-doctor"

    var ledger: NotificationLedger
    private let path: String
    private let copyPath: String?
    private let lock: Int32

    static var now: Double { Double(SystemClock().now()) / 1e9 }

    package var isScanDue: Bool { ledger.isScanDue(now: Self.now) }

    /// - Parameters:
    ///   - directory: A directory that replaces both default directories.
    ///   - subject: The receiver and the endpoints. Each subject has its own ledger.
    init(directory: String?, subject: String) throws(CommandError) {
        let name = Array(Array(subject.utf8).withUnsafeBytes(Digest.sha256).prefix(8)).hex() + ".json"
        let working = directory ?? Self.memoryDirectory
        mkdir(working, 0o700)
        let descriptor = open(working + "/lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0, lockf(descriptor, F_LOCK, 0) == 0 else {
            let problem = "cannot keep the state of the notifications in \(working): \(errorText(errno))"
            throw CommandError(.io, problem + ". Run the command as root, or give --state-dir")
        }

        let paths = (working: "\(working)/\(name)", copy: directory == nil ? "\(Self.diskDirectory)/\(name)" : nil)
        lock = descriptor
        path = paths.working
        copyPath = paths.copy

        // Without its ledger the doctor repeats notifications, which is better than sending none.
        ledger = Self.read(paths.working) ?? paths.copy.flatMap(Self.read) ?? NotificationLedger()
        let boot = (try? HostFiles.read("/proc/sys/kernel/random/boot_id"))?.trimmed ?? ""
        ledger.enter(boot: "boot " + boot, now: Self.now)
    }

    deinit { close(lock) }

    /// Writes the files whose content has changed.
    func save() throws(CommandError) {
        if Self.read(path)?.json != ledger.json {
            do {
                try SystemFileSystem().replace(path, with: ledger.json, mode: 0o600)
            } catch {
                guard let copyPath, (try? Self.writeCopy(ledger, to: copyPath)) != nil else {
                    throw CommandError(.io, "cannot \(error)")
                }
                unlink(path)
                return
            }
        }

        guard let copyPath, Self.read(copyPath) ?? NotificationLedger() != ledger.lasting else { return }
        do {
            try Self.writeCopy(ledger.lasting, to: copyPath)
        } catch { Output.error("Warning: a reboot may repeat or lose notifications: \(error)") }
    }

    private static func writeCopy(_ ledger: NotificationLedger, to path: String) throws {
        mkdir(diskDirectory, 0o700)
        try SystemFileSystem().replace(path, with: ledger.json, mode: 0o600)
    }

    private static func read(_ path: String) -> NotificationLedger? {
        try? NotificationLedger(json: SecretFile.read(path))
    }
}
