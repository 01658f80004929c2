import MartletPrimitives

/// The user's `leader-elect=false`. It spares a single server's disk, but with a second server two controllers act at
/// once.
extension Elections {
    /// The settings that keep each of `components` from running.
    private static let switches = ["disable-controller-manager", "disable-scheduler", "disable-cloud-controller"]

    /// Returns the components that run without an election under these settings.
    package static func disabled(in settings: [String: [String]]) -> [String] {
        func isOn(_ values: [String]) -> Bool { K3sFacts.Setting(origin: "", name: "", values: values).isOn }

        return zip(components, switches).compactMap { component, offSwitch in
            guard !isOn(settings[offSwitch] ?? []),
                let argument = settings[component]?.last(where: { flag(of: $0) == "leader-elect" })
            else { return nil }

            // The argument without a value means true.
            let value = argument.split(separator: "=").dropFirst().map(\.trimmed)
            return value.isEmpty || isOn(value) ? nil : component
        }
    }
}

extension HostFacts {
    /// Returns a description of each place at which the user has turned an election off.
    ///
    /// - Parameter others: The saved settings of the other servers.
    package func disabledElections(beside others: [ServerRecord]) -> [String] {
        var places: [String] = Elections.disabled(in: k3s.recordedSettings).map { component in
            let setting = k3s.settings.last { setting in
                setting.name == component && !setting.isOwn
                    && setting.values.map(Elections.flag).contains("leader-elect")
            }
            return "\(component) in \(setting?.origin ?? k3s.settingsFile)"
        }

        for server in others {
            places += Elections.disabled(in: server.settings).map { "\($0) on \(server.name)" }
        }
        return places
    }

    /// Throws if a controller would have two leaders once the cluster has a further server.
    func checkElectionsAreOn(beside others: [ServerRecord]) throws(PlanRefusal) {
        let places = disabledElections(beside: others)
        guard !places.isEmpty else { return }

        throw PlanRefusal(
            "k3s has leader-elect=false, so with a further server two controllers would act at once. Remove it from "
                + "\(places.joined(separator: " and ")), restart k3s, and repeat this command")
    }
}
