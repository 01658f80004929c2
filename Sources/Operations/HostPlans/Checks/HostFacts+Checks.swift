import MartletPrimitives

/// The checks that several plans share.
extension HostFacts {
    /// Throws if the service cannot keep backups at the location.
    func checkLocation(_ location: String) throws(PlanRefusal) {
        if location.hasPrefix("s3://") { return try checkCurlLibrary() }
        guard location.hasPrefix("/"), !location.contains(where: \.isNewline) else {
            throw PlanRefusal("the backup location must be a directory or s3://BUCKET/PREFIX")
        }

        let parts = location.split(atByte: "/")
        let hidden = ["usr", "boot", "efi", "etc", "home", "root", "tmp", "var/tmp", "run", "dev", "var/lib/martlet"]
        if let top = hidden.first(where: { parts.starts(with: $0.split(atByte: "/")) }) {
            throw PlanRefusal("the service keeps no backups below /\(top): choose a directory below /mnt or /srv")
        }
        if parts.starts(with: k3s.dataDirectory.split(atByte: "/")) {
            throw PlanRefusal("k3s' uninstaller erases \(k3s.dataDirectory): choose a directory outside of it")
        }

        if let problem = directories[location]?.problem { throw PlanRefusal(problem) }
    }

    func checkPorts() throws(PlanRefusal) {
        guard let port = takenPorts.first else { return }
        throw PlanRefusal("another process listens on port \(port), which Martlet needs: `ss -ltnp` names it")
    }

    func checkCurlLibrary() throws(PlanRefusal) {
        guard hasCurlLibrary else { throw PlanRefusal("backups in a bucket need libcurl: apt-get install libcurl4") }
    }

    func checkSQLiteLibrary() throws(PlanRefusal) {
        guard hasSQLiteLibrary else { throw PlanRefusal("SQLite's library is missing: apt-get install libsqlite3-0") }
    }
}
