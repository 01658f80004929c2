import Glibc
import MartletHost
import MartletHostPlans
import MartletToolSupport

/// Records what the steps change, so that a failure can restore the host's files and units.
struct Rollback {
    /// The units in the order in which they are started.
    private static let units: [Unit] = [.martlet, .volatileStore, .k3s, .doctorTimer, .backupTimer]
    private static let startSeconds = 180

    private let enabled: Set<Unit>
    private let running: Set<Unit>
    /// The units that were active, and not just starting. The rollback waits until they are active again.
    private var served: Set<Unit> = []
    private var touched: Set<Unit> = []
    private var undos: [() throws -> Void] = []

    init(_ host: HostFacts) {
        enabled = host.enabled
        running = host.running
    }

    var isEmpty: Bool { touched.isEmpty && undos.isEmpty }
    var undoCount: Int { undos.count }

    /// Call this before a unit is started, stopped, enabled or disabled.
    mutating func keep(_ unit: Unit) throws {
        if touched.insert(unit).inserted, try UnitState(unit).isActive { served.insert(unit) }
    }

    /// Call this before a file is written or removed.
    mutating func keep(file given: String) throws {
        let path = HostFiles.resolved(given)
        var status = stat()
        guard let bytes = try HostFiles.bytes(path), stat(path, &status) == 0 else {
            return undos.append { try HostFiles.remove(path) }
        }

        undos.append { [status] in
            guard try HostFiles.bytes(path) != bytes else { return }
            try HostFiles.write(bytes, to: path, isSecret: true)
            chown(path, status.st_uid, status.st_gid)
            chmod(path, status.st_mode & 0o777)
        }
    }

    mutating func add(_ undo: @escaping () throws -> Void) { undos.append(undo) }

    /// Undoes the changes, the last one first. So an interruption leaves a state that the plan has passed through.
    func go(since beginning: Int) async throws {
        let units = Self.units.filter(touched.contains)
        for unit in units.reversed() { try Program.run(["systemctl", "stop", unit.rawValue]) }
        for unit in units where !enabled.contains(unit) { try Units.setStartAtBoot(unit, false) }

        for undo in undos.reversed() { try undo() }
        try Program.run(["systemctl", "daemon-reload"])

        for unit in units where enabled.contains(unit) { try Units.setStartAtBoot(unit, true) }
        for unit in units where running.contains(unit) { try Units.start(unit) }
        // The metrics socket is not among `units`, because it is never enabled, and its unit file may be missing.
        if touched.contains(.metricsSocket), running.contains(.metricsSocket) { try Units.start(.metricsSocket) }

        for unit in units where served.contains(unit) {
            let serves: Bool? = try await poll(forSeconds: Self.startSeconds) {
                try UnitState(unit).isActive ? true : nil
            }
            guard serves == nil else { continue }
            throw CommandError.failure(
                "\(unit.rawValue) does not start:\n\(try UnitState.reason(of: unit, since: beginning))")
        }
    }
}

/// Commands for systemd.
enum Units {
    /// Enables or disables a unit durably. systemd does not sync the symlink that it creates or removes.
    static func setStartAtBoot(_ unit: Unit, _ isOn: Bool) throws {
        try Program.run(["systemctl", "--quiet", isOn ? "enable" : "disable", unit.rawValue])
        try Program.run(["sync", "--file-system", "/etc/systemd/system"])
    }

    /// Starts a unit without waiting for it.
    static func start(_ unit: Unit) throws {
        _ = try Program.attempt(["systemctl", "reset-failed", unit.rawValue])
        try Program.run(["systemctl", "start", "--no-block", unit.rawValue])
    }
}
