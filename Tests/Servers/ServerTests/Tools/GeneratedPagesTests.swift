import Foundation
import MartletRepository
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// The generated pages of the manual match the binaries' help.
    @Suite struct GeneratedPagesTests {
        @Test("commands.md and flags.md describe the programs as they are")
        func current() async throws {
            let script = Repository.path("scripts/manual")
            let programs = URL(fileURLWithPath: try Binaries.martlet()).deletingLastPathComponent().path

            let result = try await Shell.run([script, "check", programs], atMost: .seconds(300))
            #expect(result.exitStatus == 0, "\(result.output)\(result.errors)")
        }
    }
}
