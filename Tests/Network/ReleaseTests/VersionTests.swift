import Foundation
import MartletRepository
import MartletServerProcesses
import MartletTestSupport
import MartletVersioning
import Testing

/// The version is one constant, and everything that shows it agrees.
@Suite struct VersionTests {
    @Test("the programs print the version")
    func programs() async throws {
        let server = try Binaries.martlet()
        #expect(try await Shell.run([server, "--version"]).output.contains("Martlet Version: \(Release.version)\n"))
        #expect(try await Shell.run([server + "ctl", "version"]).output.contains(" version: \(Release.version)\n"))
        #expect(try await Shell.run([server + "ctl", "--version"]).output == Release.version + "\n")
    }

    @Test("the version is later than that of every release with stored data")
    func isUnreleased() throws {
        func numbers(_ version: String) -> [Int] { version.split(separator: ".").compactMap { Int($0) } }
        let names = try FileManager.default.contentsOfDirectory(
            atPath: Repository.path("Tests/Network/ReleaseTests/Data"))
        let releases = names.map(numbers).filter { $0.count == 3 }

        #expect(releases.count >= 4)
        #expect(releases.allSatisfy { $0.lexicographicallyPrecedes(numbers(Release.version)) })
    }

    @Test("the manual and the manifests name the image and show the output of this version")
    func documents() throws {
        let mention = /(?:martlet:|Martlet Version: |"version":"|martlet\.git", from: ")(0\.\d+\.\d+)/
        var count = 0

        for folder in ["docs", "manifests/deploy", "Sources/Libraries/ResourceStore/Documentation.docc"] {
            for name in try FileManager.default.subpathsOfDirectory(atPath: Repository.path(folder))
            where name.hasSuffix(".md") || name.hasSuffix(".yaml") {
                let text = try Repository.text(of: "\(folder)/\(name)")
                // Regular expressions are slow in a debug build, so they see only the lines that can match.
                for line in text.utf8.split(separator: 10).map({ Substring($0) }) where line.contains("0.") {
                    for match in line.matches(of: mention) {
                        count += 1
                        #expect(match.1 == Release.version, "\(folder)/\(name)")
                    }
                }
            }
        }

        #expect(count >= 3)
    }
}
