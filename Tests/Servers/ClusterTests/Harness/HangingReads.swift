import Foundation
import MartletTestSupport

/// Makes a member's reads of its store hang. `Tests/Support/Shims/hanging-reads.c` says how.
struct HangingReads: Sendable {
    private static let library = Task<String, any Error> { try await SlowDisk.build("hanging-reads") }

    private let folder: TestDirectory

    init() throws { folder = try TestDirectory("hanging-reads") }

    /// The environment variables for the members.
    func environment() async throws -> [String: String] {
        ["LD_PRELOAD": try await Self.library.value, "MARTLET_TEST_HANGING_READS": folder.path("hang-")]
    }

    func begin(at member: TestMember) throws { try Data().write(to: URL(fileURLWithPath: path(member))) }

    func end(at member: TestMember) throws { try FileManager.default.removeItem(atPath: path(member)) }

    func remove() { folder.remove() }

    /// The number of the member's threads `martlet-KIND` that hang.
    func threads(_ kind: String, at member: TestMember) -> Int {
        let tasks = "/proc/\(member.server.pid)/task/"
        return ((try? FileManager.default.contentsOfDirectory(atPath: tasks)) ?? []).count { thread in
            let name = try? FileHandle(forReadingAtPath: tasks + thread + "/comm")?.read(upToCount: 32)
            return name == Data("hanging-\(kind)\n".utf8)
        }
    }

    private func path(_ member: TestMember) -> String { folder.path("hang-\(member.server.pid)") }
}
