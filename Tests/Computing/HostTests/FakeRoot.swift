import Foundation

/// A directory that stands for the root of a host's file system.
final class FakeRoot {
    let path = NSTemporaryDirectory() + "host-\(UUID())"

    deinit { try? FileManager.default.removeItem(atPath: path) }

    func write(_ file: String, _ text: String = "") throws {
        let url = URL(fileURLWithPath: path + file)
        try FileManager.default.createDirectory(at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
        try Data(text.utf8).write(to: url)
    }

    /// Writes the units of Martlet's package and of k3s' installer.
    func install(k3sFlags flags: String = "") throws {
        try write("/lib/systemd/system/martlet.service", "[Service]\nEnvironmentFile=-/etc/default/martlet\n")
        try write(
            "/etc/systemd/system/k3s.service",
            """
            [Service]
            EnvironmentFile=-/etc/default/%N
            EnvironmentFile=-/etc/systemd/system/k3s.service.env
            ExecStart=/usr/local/bin/k3s \\
                server \\
            \t\(flags) \\


            """)
    }
}
