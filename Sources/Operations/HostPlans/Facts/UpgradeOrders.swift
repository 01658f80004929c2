/// The objects of system-upgrade-controller in a backup. The last moment before an automated upgrade contains the Plan
/// that ordered it, and a Job whose pod replaces k3s. Each of the three would repeat the upgrade after a restore.
package struct UpgradeOrders: Equatable, Sendable {
    package struct Plan: Equatable, Sendable {
        /// The namespace and the name, with a slash between them.
        let path: String
        /// Nil if the Plan follows a channel, or cannot be read.
        let version: String?

        package init(path: String, version: String?) {
            self.path = path
            self.version = version
        }

        var title: String { path + (version.map { " (\($0))" } ?? "") }

        /// The controller accepts a release with a dash in place of its plus sign.
        func isPinned(to release: String) -> Bool {
            func parts(_ text: String) -> [Substring] { text.split { $0 == "+" || $0 == "-" } }
            return version.map(parts) == parts(release)
        }
    }

    package static let planPrefix = "/registry/upgrade.cattle.io/plans/"
    /// The label that the controller gives to a Plan's Jobs and their pods.
    package static let planLabel = "upgrade.cattle.io/plan"

    package var plans: [Plan] = []
    /// The keys of the Plans' Jobs and pods.
    package var workloadKeys: [String] = []

    package init() {}

    var keys: [String] { plans.map { Self.planPrefix + $0.path } + workloadKeys }

    /// Returns the lines for the plan of a restore.
    ///
    /// - Parameter release: The release of k3s that wrote the backup.
    func lines(areDropped: Bool, release: String) -> [Line] {
        if areDropped, !plans.isEmpty {
            let text =
                "delete these Plans of system-upgrade-controller, with their Jobs and pods, before k3s starts: "
                + "\(plans.map(\.title).joined(separator: ", ")). If a manifest or Git has them, change them there too"
            return [Line("upgrade", text)]
        }

        let active = plans.filter { !$0.isPinned(to: release) }
        guard !active.isEmpty else { return [] }
        let text =
            "these Plans of system-upgrade-controller may upgrade k3s as soon as it starts: "
            + "\(active.map(\.title).joined(separator: ", ")). To prevent that, give --without-upgrade-plans"
        return [Line("warning", text)]
    }
}
