import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    @Suite struct GeneratedPagesTests {
        @Test("commands.md and flags.md describe the programs as they are")
        func current() async throws {
            let script = URL(fileURLWithPath: #filePath + "/../../../../scripts/manual").standardized.path
            let programs = URL(fileURLWithPath: try Binaries.martlet()).deletingLastPathComponent().path
            let result = try await Shell.run([script, "check", programs], atMost: .seconds(300))
            #expect(result.exitStatus == 0, "\(result.output)\(result.errors)")
        }
    }
}
