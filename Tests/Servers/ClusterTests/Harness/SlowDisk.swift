import Foundation
import MartletRepository
import MartletServerProcesses
import MartletTestSupport

/// Delays every sync and every write of one process. A test can change the delays while the process runs.
///
/// The process loads a library that replaces `fsync`, `fdatasync`, `sync_file_range`, `msync`, `pwrite` and `pwritev`.
/// The library reads the delays from a file that both processes map. It only needs a C compiler, which comes with
/// Swift. The alternatives (device mapper, network block devices, cgroup I/O limits) are missing in many containers.
struct SlowDisk: Sendable {
    private static let variable = "MARTLET_TEST_SLOW_DISK"

    /// The path of the library, or the reason why it cannot be built. It is built once.
    private static let library = Task<String, any Error> { try await build("slow-disk") }

    static var isAvailable: Bool { get async { (try? await library.value) != nil } }

    private let path: String

    /// Creates the file with the delays inside a directory.
    init(in folder: TestDirectory) throws {
        path = folder.path("slow-disk")
        guard FileManager.default.createFile(atPath: path, contents: Data(count: 4096)) else {
            throw TestFailure("cannot make \(path)")
        }
    }

    /// The environment variables for the process.
    func environment() async throws -> [String: String] {
        ["LD_PRELOAD": try await Self.library.value, Self.variable: path]
    }

    /// Sets the minimum duration of every sync and every write. The new delays also apply to calls in progress.
    ///
    /// - Parameter part: limits the delays to the files whose paths contain it, as if those had a disk of their own.
    func set(sync syncTime: Duration, write writeTime: Duration = .zero, only part: String = "") throws {
        let times = [syncTime, writeTime].map { time in
            let (seconds, attoseconds) = time.components
            return UInt32(clamping: seconds * 1_000_000 + attoseconds / 1_000_000_000_000).littleEndian
        }

        let descriptor = open(path, O_WRONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw TestFailure("cannot open \(path): \(String(cString: strerror(errno)))") }
        defer { close(descriptor) }

        let bytes: [UInt8] = times.withUnsafeBytes { Array($0) } + Array(part.utf8) + [0]
        guard write(descriptor, bytes, bytes.count) == bytes.count else { throw TestFailure("cannot write \(path)") }
    }

    func reset() throws { try set(sync: .zero) }

    /// Compiles the file `Tests/Support/Shims/NAME.c`, and returns the path of the library.
    static func build(_ name: String) async throws -> String {
        // The directory is not removed, because processes that outlive this program may still load the library.
        let folder = try TestDirectory(name)
        let source = Repository.path("Tests/Support/Shims/\(name).c")
        let library = folder.path("slow.so")

        var reasons: [String] = []
        for compiler in ["cc", "clang", "gcc"] {
            do {
                let result = try await Shell.run(
                    [compiler, "-shared", "-fPIC", "-O1", "-o", library, source, "-ldl"])
                guard result.exitStatus == 0 else {
                    reasons.append("\(compiler): \(result.errors)")
                    continue
                }
                return library
            } catch {
                reasons.append("\(error)")
            }
        }

        throw TestFailure("cannot build \(name).c: " + reasons.joined(separator: "; "))
    }
}
