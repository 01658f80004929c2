/// Where Martlet's own files are on a host. The defaults are those of the Debian package.
package struct InstallationFacts: Equatable, Sendable {
    /// The binary that k3s' unit runs as root.
    package var martletctl = "/usr/bin/martletctl"
    /// A file or directory through which a user other than root could replace the `martletctl` of the installed
    /// units. If there is one, `martletctl` keeps its default.
    package var unprotectedPath: String?
    /// Such a path that every user can write.
    package var worldWritablePath: String?
    /// The files that are at their `HostFile.fallbackPath`, or will be written there.
    package var filesAtFallbackPath: Set<HostFile> = []
    package var manual = InstalledManual()

    package init() {}

    /// The warning that every host command prints about an unprotected binary.
    package var warning: Line? {
        guard let unprotectedPath else { return nil }
        return Line(
            "warning",
            "users other than root can write to \(unprotectedPath), so they can replace the martletctl that the timers "
                + "run as root. k3s' unit does not run it, so only the doctor's timer saves k3s' settings. Let only "
                + "root write there, and run `martletctl setup`")
    }
}

/// The pages of the manual that messages cite.
package struct InstalledManual: Equatable, Sendable {
    private let directory: String

    package init(directory: String = "/usr/share/martlet/docs") {
        self.directory = directory
    }

    package var byHand: String { directory + "/reference/by-hand.md" }
    var k3sMigration: String { directory + "/getting-started/k3s-migration.md" }
    package var etcdTrouble: String { k3sMigration + "#if-etcd-is-in-trouble" }
}
