package import MartletHost
import MartletHostPlans
package import MartletToolSupport

/// The host's settings for `doctor`: those of its own file, or else those that `setup` has recorded.
package struct DoctorSettings {
    static let path = "/etc/martlet/doctor.env"

    var notify = ""
    var heartbeat = ""
    package var ignore = ""

    /// - Parameter isNeeded: True if an unreadable file is an error.
    package init(_ host: OwnHost, isNeeded: Bool) throws(CommandError) {
        notify = host.record?.notifyURL ?? ""
        heartbeat = host.record?.heartbeatURL ?? ""

        var text: String?
        do { text = try HostFiles.read(host.root + Self.path) } catch {
            if isNeeded { throw CommandError(.io, "cannot read \(Self.path): run the command as root") }
        }

        for (name, value) in Settings(text: text ?? "").values.sorted(by: { $0.key < $1.key }) where !value.isEmpty {
            switch name {
            case "NOTIFY": notify = value
            case "HEARTBEAT": heartbeat = value
            case "IGNORE": ignore += "," + value
            default: Output.error("Warning: \(Self.path) has a line that is not NOTIFY, HEARTBEAT or IGNORE")
            }
        }
    }
}
