import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

private let commands = ["doctor", "defrag", "snapshot restore secret/saved.db --replace", "migrate to-etcd"]
/// Runs a command like root in a container that has only the capabilities for files.
private let withoutSetuid = "setpriv --inh-caps -all --bounding-set -all,+chown,+dac_override,+fowner"

extension ClusterTests {
    /// Each test changes a copy of a stopped member's directory, which belongs to the user 4321.
    @Suite("Root in the service's directory", .needs("root") { geteuid() == 0 }) struct RootCommands {
        private let host: ManagedHost

        init() async throws {
            host = try ManagedHost("root")
            try await host.start("--cluster-init")
            try await host.lines("snapshot save \(host.path("saved.db"))")
            try await host.stop()
            try await shell("chmod 755 .; mkdir -m 700 secret; mv saved.db secret; chown -hR 4321:4321 data")
        }

        @Test func aSymlinkDoesNotLeadRootToItsOwnFiles() async throws {
            defer { host.remove() }
            let traps = [
                "ln -sf $PWD/other/file copy/lock; chown -h 4321 copy/lock",
                "ln -sf $PWD/other/new copy/lock; chown -h 4321 copy/lock; chown 0 copy/member/snap/db",
                "rm -r copy/member/wal; ln -s $PWD/other copy/member/wal; chown -h 4321 copy/member/wal",
            ]
            try await shell("mkdir -m 755 other; echo kept >other/file; chmod 644 other/file")

            for trap in traps {
                for command in commands {
                    try await shell("rm -rf copy; cp -a data copy; \(trap); martletctl \(command) --data-dir copy || :")
                    #expect(try await shell("ls other; cat other/file") == "file\nkept\n", "\(trap): \(command)")
                }
            }
        }

        @Test func withoutSetuidOnlyTheNewFilesAreHandedOver() async throws {
            defer { host.remove() }
            try await shell("mkdir other; touch other/file other/linked data/notes; ln other/linked data/linked")
            try await shell("ln -s $PWD/other data/elsewhere; chown -h 4321 data/elsewhere")

            let restore = "martletctl snapshot restore secret/saved.db --replace --data-dir data --wal-dir ssd/log"
            try await shell("\(withoutSetuid) \(restore)")

            #expect(try await shell("find data/member ssd ! -uid 4321") == "")
            #expect(try await shell("find other data/notes ! -uid 0") == "")
        }

        @Test(arguments: ["", withoutSetuid])
        func ordinaryDirectoriesKeepWorkingAndKeepTheirOwner(rights: String) async throws {
            defer { host.remove() }
            let layouts: [(setUp: String, owner: String)] = [
                ("rm copy/lock", "4321"),
                ("mv copy/member ssd; ln -s $PWD/ssd copy/member; chown -h 4321 copy/member", "4321"),
                ("mv copy secret; ln -s secret/copy copy", "4321"),
                ("chown 0 copy", "4321"),
                ("chown 1000 copy; chmod 700 copy", "4321"),
                ("chown -hR 0 copy/*", "0"),
            ]

            for (setUp, owner) in layouts {
                try await shell("rm -rf copy ssd secret/copy; cp -a data copy; \(setUp)")
                // A slow disk is a finding, which changes the doctor's exit status.
                #expect(try await shell("martletctl doctor --data-dir copy || :").contains("revision"), "\(setUp)")
                for command in commands.dropFirst() {
                    try await shell("\(rights) martletctl \(command) --data-dir copy")
                }

                #expect(try await shell("find copy/lock copy/member/ ! -uid \(owner)") == "", "\(setUp)")
            }

            #expect(try await shell("chmod -R a-w data; martletctl doctor --data-dir data || :").contains("revision"))
        }

        @Test(arguments: ["copy", "secret/copy"], ["", withoutSetuid])
        func anImportReadsADatabaseThatOnlyRootCanSee(target: String, rights: String) async throws {
            defer { host.remove() }
            try await shell("martletctl migrate to-kine secret/state.db --data-dir data")
            try await shell("install -d -o 4321 -g 4321 \(target)")

            try await shell("\(rights) martletctl migrate from-kine secret/state.db --data-dir \(target)")

            #expect(try await shell("stat -c %u \(target)/member/snap/db") == "4321\n")
            #expect(try await shell("find \(target) ! -uid 4321") == "")
        }

        /// Runs commands in the host's directory, and returns their output. All of them must succeed.
        @discardableResult
        private func shell(_ script: String) async throws -> String {
            let programs = URL(filePath: try Binaries.martlet()).deletingLastPathComponent().path
            let result = try await Shell.run(["sh", "-ec", "PATH=\(programs):$PATH; cd \(host.path("")); \(script)"])
            try #require(result.exitStatus == 0, "\(script): \(result.errors)")
            return result.output
        }
    }
}
