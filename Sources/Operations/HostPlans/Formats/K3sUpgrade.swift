/// The last upgrade of k3s, as the saved server settings note it. `restore --before-upgrade` goes back to it.
package struct K3sUpgrade: Equatable, Sendable {
    package let oldRelease: String
    package let newRelease: String
    /// The store's revision when the new release was noticed.
    package let revision: Int64
    /// The time at which the new binary was installed. It is nil if the upgrade was noticed before k3s started, because
    /// `revision` then has no write of the new release.
    package let installedSeconds: Int?

    package init(from oldRelease: String, to newRelease: String, revision: Int64, installedSeconds: Int? = nil) {
        self.oldRelease = oldRelease
        self.newRelease = newRelease
        self.revision = revision
        self.installedSeconds = installedSeconds
    }

    init?(fields: [String]) {
        guard fields.count >= 4, let revision = Int64(fields[2]) else { return nil }
        self.init(from: fields[0], to: fields[1], revision: revision, installedSeconds: Int(fields[3]))
    }

    var fields: [String] { [oldRelease, newRelease, "\(revision)", installedSeconds.map { "\($0)" } ?? ""] }

    /// Compares two releases such as `v1.36.1+k3s1`. An unknown release is neither older nor newer than any other.
    package static func isRelease(_ release: String, olderThan other: String) -> Bool {
        func numbers(_ text: String) -> [Int] { text.split { !$0.isNumber }.compactMap { Int($0) } }
        return !release.isEmpty && numbers(release).lexicographicallyPrecedes(numbers(other))
    }

    /// The latest upgrade that any of the servers has noted.
    package static func latest(in records: [ServerRecord]) -> K3sUpgrade? {
        records.compactMap(\.upgrade).max { $0.revision < $1.revision }
    }
}

extension ServerRecord {
    /// The release without its prefix and suffix, such as `1.36.1`; empty if it is unknown.
    var version: String { String(release.dropFirst().prefix { $0.isNumber || $0 == "." }) }

    /// Kubernetes' minor version, such as 36; nil if it is unknown.
    package var minorVersion: Int? { version.split(separator: ".").dropFirst().first.flatMap { Int($0) } }

    /// How to give a host this release, without starting it.
    var installationAdvice: String {
        "run k3s' installer with your usual flags, INSTALL_K3S_VERSION=\(release) and INSTALL_K3S_SKIP_START=true"
    }

    /// Notes an upgrade if the release has risen. A downgrade keeps the note, because the way back begins with one.
    ///
    /// - Parameter others: The other servers' records. The cluster's upgrade began with its first upgraded server.
    package mutating func noteUpgrade(
        since earlier: ServerRecord, beside others: [ServerRecord], revision: Int64, installedSeconds: Int?
    ) {
        upgrade = earlier.upgrade
        guard K3sUpgrade.isRelease(earlier.release, olderThan: release) else { return }

        let upgraded = others.filter { $0.release == release && $0.upgrade?.newRelease == release }
        let own = K3sUpgrade(from: earlier.release, to: release, revision: revision, installedSeconds: installedSeconds)
        upgrade = K3sUpgrade.latest(in: upgraded) ?? own
    }
}
