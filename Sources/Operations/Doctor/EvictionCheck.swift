import MartletDiagnosis
import MartletHost
import MartletHostPlans
import MartletPrimitives

/// Warns before the kubelet of this host evicts its pods for lack of disk space.
struct EvictionCheck {
    private static let kubeletDirectory = "/var/lib/kubelet"
    /// The warning comes 5 % of the disk before the kubelet's limit, or this much if that is less.
    private static let noticeBytesMax = 5_000_000_000
    private static let units: [String: Double] = ["": 1, "M": 1e6, "G": 1e9, "Mi": 0x1p20, "Gi": 0x1p30]

    let host: OwnHost
    let k3s: K3sFacts

    /// The finding for the kubelet's own disk, or else for that of the images.
    var finding: Finding? {
        var directories = [Self.kubeletDirectory]
        if k3s.setting("disable-agent")?.isOn != true { directories.append(k3s.dataDirectory) }

        for path in directories.map({ HostFiles.resolved(host.root + $0) }) {
            guard let disk = DiskUse(of: path) else { continue }
            let limitBytes = Self.limitBytes(on: disk, kubeletArguments: k3s.list("kubelet-arg"))
            if let severity = Self.severity(of: disk, limitBytes: limitBytes) {
                return finding(severity, about: disk, at: path, limitBytes: limitBytes)
            }
        }
        return nil
    }

    /// The free space below which the kubelet evicts: 5 %, unless `eviction-hard` replaces k3s' limits.
    static func limitBytes(on disk: DiskUse, kubeletArguments: [String]) -> Int {
        let settings = kubeletArguments.flatMap { $0.split { $0 == "," || $0 == "=" } }
        guard settings.contains(where: { $0.hasSuffix("eviction-hard") }) else { return disk.sizeBytes / 20 }

        let limits = settings.compactMap { setting -> Double? in
            let parts = setting.split(separator: "<")
            guard parts.count == 2, parts[0].hasSuffix("fs.available") else { return nil }

            let digits = parts[1].prefix { $0.isNumber || $0 == "." }
            let unit = String(parts[1].dropFirst(digits.count))
            guard let number = Double(digits) else { return nil }
            if unit == "%" { return number * Double(disk.sizeBytes) / 100 }
            return units[unit].map { number * $0 }
        }

        // The kubelet takes a limit of 100 % for none.
        return Int(limits.filter { $0 < Double(disk.sizeBytes) }.max() ?? 0)
    }

    /// Returns nil if the disk is far from the limit, or if there is no limit.
    static func severity(of disk: DiskUse, limitBytes: Int) -> Finding.Severity? {
        guard limitBytes > 0, disk.freeBytes < limitBytes + min(disk.sizeBytes / 20, noticeBytesMax) else { return nil }
        if disk.freeBytes < limitBytes { return .critical }
        return .warning
    }

    private func finding(_ severity: Finding.Severity, about disk: DiskUse, at path: String, limitBytes: Int) -> Finding
    {
        let mounts = MountTable(root: host.root)
        let point = mounts.mount(of: path)?.point ?? "/"
        var problem =
            "This host's disk at \(point) has only \(Wording.bytes(disk.freeBytes)) of "
            + "\(Wording.bytes(disk.sizeBytes)) free (\(disk.freeBytes * 100 / disk.sizeBytes) %)."
        if let bytes = ownBytes(on: disk, mounts) {
            problem += " Martlet's store and backups take \(Wording.bytes(bytes)) of that disk."
        }

        return Finding(
            severity, .diskSpace, problem,
            why: "Below \(Wording.bytes(limitBytes)), the kubelet evicts pods. With k3s' settings, it then admits none "
                + "until a further 10 % of the disk is free.",
            remedy: "Delete files or enlarge the disk. This lists the largest directories:",
            command: "du -hx -d 4 \(shellWord(point)) | sort -h | tail -n 20")
    }

    /// Returns nil if the files cannot be counted, as without root.
    private func ownBytes(on disk: DiskUse, _ mounts: MountTable) -> Int? {
        var directories = host.storeDirectories
        // A network share may hang, so it is not touched.
        let backupPaths = [host.backupLocation, host.record?.backupMount ?? ""]
        let isRemote = backupPaths.contains { mounts.mount(of: $0)?.isOnNetwork == true }
        if !isRemote { directories.append(host.backupLocation) }

        let local = directories.filter { $0.hasPrefix("/") }.map { host.root + $0 + "/" }
            .filter { DiskUse(of: $0)?.device == disk.device }
        guard !local.isEmpty else { return 0 }

        let total = (try? Program.run(["du", "-skxc"] + local))?.split(separator: "\n").last
        return total.flatMap { Int($0.prefix(while: \.isNumber)) }.map { $0 * 1024 }
    }
}
