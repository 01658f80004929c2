import CMartletZlib
import Glibc
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO

/// The rotated files of a log. They have etcd's names: `etcd.log` becomes `etcd-2026-01-31T23-59-59.999.log`, and a
/// compressed backup ends in `.gz`. The order of the names is the order of their times.
struct LogBackups: Sendable {
    private static let timeShape = "0000-00-00T00-00-00.000"
    private static let dayNanoseconds: UInt64 = 86_400_000_000_000

    private let rotation: LogRotation
    private let directory: String
    /// The parts of a backup's name before and after its time.
    private let prefix: String
    private let suffix: String
    private let fileSystem = SystemFileSystem()

    init(of path: String, _ rotation: LogRotation) {
        self.rotation = rotation
        directory = parentDirectory(of: path)
        let name = path.split(atByte: "/").last ?? ""
        let dot = name.lastIndex(of: ".") ?? name.endIndex
        prefix = String(name[..<dot]) + "-"
        suffix = String(name[dot...])
    }

    /// An unused path for a backup that is made now.
    func newPath() throws(IOError) -> String {
        let taken = try times()
        while true {
            let now = time(WallClock.nanoseconds())
            if !taken.contains(now) { return path(now) }
            usleep(1000)
        }
    }

    /// Removes the backups that are too many or too old, and compresses the others if the settings ask for it.
    func tidy() throws(IOError) {
        let now = WallClock.nanoseconds()
        let days = min(rotation.ageDaysMax.map { UInt64($0) } ?? .max, now / Self.dayNanoseconds)
        let oldest = time(now - days * Self.dayNanoseconds)

        var kept: [String] = []
        for time in try times().sorted(by: >) {
            let plain = path(time)
            let isRetained = time >= oldest && kept.count < (rotation.backupsMax ?? .max)
            if isRetained {
                kept.append(plain)
            } else {
                for file in [plain, plain + ".gz"] where try fileSystem.exists(file) { try fileSystem.remove(file) }
            }
        }

        guard rotation.compresses else { return }
        for plain in kept where try fileSystem.exists(plain) { try compress(plain) }
    }

    private func path(_ time: String) -> String { "\(directory)/\(prefix)\(time)\(suffix)" }

    private func time(_ nanoseconds: UInt64) -> String {
        WallClock.text(nanoseconds, format: "%Y-%m-%dT%H-%M-%S", decimals: 3, isLocal: rotation.usesLocalTime)
    }

    /// The times in the names of all backups. Other files in the directory do not count.
    private func times() throws(IOError) -> Set<String> {
        var times: Set<String> = []
        for name in try fileSystem.list(directory) {
            let time = String(name.dropFirst(prefix.count).prefix(Self.timeShape.count))
            let plain = prefix + time + suffix
            guard name == plain || name == plain + ".gz" else { continue }
            let shape = String(time.map { ("0"..."9").contains($0) ? "0" : $0 })
            if shape == Self.timeShape { times.insert(time) }
        }
        return times
    }

    /// Removes the plain file only when the compressed one is durable. The next `tidy` repeats interrupted work.
    private func compress(_ plain: String) throws(IOError) {
        let source = open(plain, O_RDONLY | O_CLOEXEC)
        guard source >= 0 else { throw IOError(.open, plain, errno: errno) }
        defer { close(source) }

        var attributes = stat()
        fstat(source, &attributes)

        let compressedPath = plain + ".gz"
        let target = open(compressedPath, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, attributes.st_mode & 0o777)
        guard target >= 0, let stream = gzdopen(target, "wb") else {
            throw IOError(.open, compressedPath, errno: errno)
        }
        defer { gzclose(stream) }

        var chunk = [UInt8](repeating: 0, count: 64 << 10)
        while true {
            let count = read(source, &chunk, chunk.count)
            guard count >= 0 else { throw IOError(.read, plain, errno: errno) }
            if count == 0 { break }
            guard gzwrite(stream, chunk, UInt32(count)) > 0 else { throw IOError(.write, compressedPath, errno: errno) }
        }

        guard gzflush(stream, Z_FINISH) == Z_OK, fsync(target) == 0 else {
            throw IOError(.write, compressedPath, errno: errno)
        }
        try fileSystem.remove(plain)
    }
}
