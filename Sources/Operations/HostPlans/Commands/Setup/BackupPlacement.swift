import MartletPrimitives

/// What the plans record and say about the backup location.
extension HostFacts {
    /// Returns whether backups at the location are lost if the store's disk fails.
    func isOnStoreDisk(_ location: String) -> Bool {
        location == HostPath.localBackups || directories[location]?.isOnStoreDisk == true
    }

    /// The location for which the backups were meant, if a restore has to put them on the host's own disk instead.
    func displacedLocation(by chosen: String, key: RecoveryFile?) -> String? {
        let known = [settings[Settings.location], record?.meantLocation, key?.settings[Settings.location]]
        let meant = known.compactMap { $0 }.first { !$0.isEmpty && $0 != HostPath.localBackups }
        return isOnStoreDisk(chosen) && meant != chosen ? meant : nil
    }
}

extension HostPlan {
    /// Says why a cluster needs one location for all hosts.
    package static func textOfSplitBackups(in location: String) -> String {
        "only the leader writes backups, and \(location) is on each host's own disk. So each host has backups only of "
            + "the periods in which it was the leader"
    }

    mutating func tellOfSplitBackups(in location: String, on host: HostFacts) {
        guard location == HostPath.localBackups || host.directories[location]?.isOfThisHost == true else { return }
        let remedy = "For complete backups, run on every host: martletctl setup --backup-to SHARE"
        let text = "\(Self.textOfSplitBackups(in: location)). \(remedy)"
        summary.append(Line("backups", text, warning: text))
    }

    /// - Parameter file: What the restored host inherits.
    mutating func tellOfNextBackups(_ file: RecoveryFile, on host: HostFacts) {
        guard let location = file.settings[Settings.location] else { return }
        if location != host.record?.backupLocation {
            let risk = host.isOnStoreDisk(location) ? ", and are lost if this host's disk fails" : ""
            tell("backups", "go to \(location) from now on\(risk)")
        }

        guard !file.meantLocation.isEmpty else { return }
        let command = "martletctl setup --backup-to \(shellWord(file.meantLocation))"
        tell("warning", "the backups were meant for \(file.meantLocation). When this host can write there: \(command)")
    }
}

extension HostGoal {
    /// Records the backup location, its mount point and the intended location. With them, the doctor notices backups
    /// that go to the host's own disk by mistake.
    func noteBackups(in record: inout HostRecord) {
        let before = host.record?.backupLocation == location ? host.record : nil
        record.backupLocation = location
        record.backupMount = host.directories[location].flatMap(\.mountPoint) ?? before?.backupMount ?? ""

        guard request.backupLocation == nil else { return }
        let inherited = situation.isInherited ? host.recoveryFile(.inheritance)?.meantLocation : nil
        record.meantLocation = inherited ?? before?.meantLocation ?? ""
    }

    var lineOfLocation: Line {
        guard host.isOnStoreDisk(location) else { return Line("backups", "to \(location)") }

        let text = "to \(location), which is on the store's own disk"
        return Line("backups", text, warning: "the backups go \(text)")
    }

    /// The advice to repeat the flags on the other servers, because each has its own settings for backups and
    /// notifications.
    var adviceForOtherHosts: [String] {
        let others = situation.keepsStore ? host.store?.otherServers.map(\.title) ?? [] : []
        // The URLs are secrets.
        let flags = [
            request.backupLocation.map { "--backup-to \(shellWord($0))" },
            request.notifyURL.map { $0.isEmpty ? "--notify ''" : "--notify URL" },
        ].compactMap { $0 }
        guard !others.isEmpty, !flags.isEmpty else { return [] }

        let command = "martletctl setup \(flags.joined(separator: " "))"
        return [
            "The other hosts need this too. Unless they have it, run on "
                + "\(others.joined(separator: " and ")): \(command)"
        ]
    }
}
