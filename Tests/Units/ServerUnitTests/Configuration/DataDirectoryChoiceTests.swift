import Foundation
import MartletTestSupport
import Testing

@testable import MartletServer

/// Tests the settings that name several data directories.
@Suite final class DataDirectoryChoiceTests {
    private let folder: TestDirectory
    private let martlet: String
    private let etcd: String
    private let empty: String

    init() throws {
        folder = try TestDirectory("choice")
        martlet = folder.path("old.martlet")
        etcd = folder.path("etcd")
        empty = folder.path("empty")

        for (directory, file) in [(martlet + "/store", "data.mdb"), (etcd + "/member/wal", "0.wal")] {
            try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
            try "data".write(toFile: "\(directory)/\(file)", atomically: false, encoding: .utf8)
        }
    }

    deinit { folder.remove() }

    /// The chosen directory, or the refusal.
    private func choice(_ arguments: [String], _ environment: [String: String] = [:], file: String? = nil) -> String {
        // The default name would lead to the data that `make run` leaves in the repository.
        let name = folder.path("unnamed")
        let environment = environment.merging(["ETCD_NAME": name]) { given, _ in given }
        let file = file.map { $0.contains("name:") ? $0 : "name: \(name)\n\($0)" }

        do {
            try file?.write(toFile: folder.path("file"), atomically: false, encoding: .utf8)
            let command = try ServerCommand(
                arguments: arguments + (file == nil ? [] : ["--config-file", folder.path("file")]),
                environment: environment, readFile: ConfigurationFile.read)
            guard case .run(let configuration) = command else { return "not a run" }
            return configuration.effectiveDataDirectory
        } catch {
            return "\(error)"
        }
    }

    @Test("No store is founded while an overridden setting names data")
    func overridden() {
        for old in [martlet, etcd] {
            for refusal in [
                choice(["--data-dir", empty], ["ETCD_DATA_DIR": old]),
                choice(["--data-dir", old, "--data-dir", empty]),
                choice(["--data-dir", old], file: "data-dir: \(empty)"), choice([], ["ETCD_DATA_DIR": old], file: ""),
                choice([], file: "data-dir: \(old)\ndata-dir: \(empty)"),
                choice(["--default-data-dir", old], file: "data-dir: \(empty)"),
            ] {
                #expect(refusal.contains("names \(old), which holds data"), "\(refusal)")
            }
        }

        #expect(choice(["--name", empty], ["ETCD_NAME": folder.path("old")]).contains("ETCD_NAME names \(martlet)"))
        #expect(choice(["--data-dir", martlet], ["ETCD_DATA_DIR": etcd]) == martlet)
        #expect(choice(["--data-dir", empty], ["ETCD_DATA_DIR": folder.path("missing")]) == empty)
    }

    @Test("The unit's directory gives way to the variable, unless it holds data")
    func unit() {
        let fresh = ["--default-data-dir", empty]
        let used = ["--default-data-dir", martlet]

        #expect(choice(fresh) == empty)
        #expect(choice(fresh, ["ETCD_DATA_DIR": ""]) == empty)
        #expect(choice(fresh, file: "name: a") == empty)
        #expect(choice([], ["ETCD_DEFAULT_DATA_DIR": empty]) == empty)
        #expect(choice(fresh, ["ETCD_DATA_DIR": etcd]) == etcd)
        #expect(choice(fresh + ["--name", folder.path("old")]) == martlet)

        #expect(choice(used, ["ETCD_DATA_DIR": martlet + "/"]) == martlet + "/")
        #expect(choice(used, file: "data-dir: \(etcd)") == etcd)
        for other in [etcd, empty] { #expect(choice(used, ["ETCD_DATA_DIR": other]).contains("also holds data")) }
    }

    @Test("A folder that the sandbox forbids or hides is refused with the remedy")
    func sandbox() {
        let forbidden = martlet + "/store/data.mdb/data"
        #expect(choice(["--default-data-dir", empty], ["ETCD_DATA_DIR": forbidden]).contains("ReadWritePaths="))

        let mounts = """
            20 1 8:1 / / ro - ext4 /dev/a rw
            21 20 8:1 /var/tmp/systemd-private-1-martlet.service-2/tmp /var/tmp rw - ext4 /dev/a rw
            22 21 8:2 / /var/tmp/disk rw - ext4 /dev/b rw
            """
        let paths = ["/var/tmp/data", "/var/tmp/disk/data", "/var/tmpdata", "/var/lib/martlet"]
        #expect(paths.map { DataDirectoryChoice.isPrivate($0, mounts: mounts) } == [true, false, false, false])
    }
}
