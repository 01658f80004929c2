import Glibc
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO

/// Decides between the data directories that the settings name. A member must not serve an empty or an old store
/// because one setting has overridden another.
struct DataDirectoryChoice {
    static let defaultFlag = "default-data-dir"
    /// The default data directory of the container image.
    private static let imageDirectory = "/var/lib/etcd"

    /// The settings that are in effect, from the lowest precedence to the highest.
    let applied: [Setting]
    /// The settings that others override.
    let overridden: [Setting]
    /// The last `--default-data-dir`. It applies even if a configuration file is given.
    let fallback: String

    /// Sets the default directory if no setting names one. Throws if the chosen directory is empty while another named
    /// one may hold data. Reads the disk only if the settings name several directories, or a default.
    func settle(_ configuration: inout ServerConfiguration) throws(ConfigurationError) {
        var others = (overridden + applied).filter { $0.name == "data-dir" && !$0.value.isEmpty }
            .map { (path: $0.value, source: $0.source) }
        let chosenBy = applied.last { $0.name == "data-dir" }?.source

        if configuration.dataDirectory.isEmpty {
            for setting in overridden + applied where setting.name == "name" {
                others += [".martlet", ".etcd"].map { (setting.value + $0, setting.source) }
            }
            if !fallback.isEmpty, Self.state(of: configuration.effectiveDataDirectory) != .data {
                others.append((configuration.name + ".etcd", "etcd's default"))
                configuration.dataDirectory = fallback
            }
        }

        let chosen = configuration.effectiveDataDirectory
        if !fallback.isEmpty, !Self.isSame(fallback, chosen) {
            others.append((fallback, "--" + Self.defaultFlag))
            // A unit that passed its own directory as --data-dir has kept the newest data there.
            if chosenBy == "ETCD_DATA_DIR", Self.state(of: fallback) == .data {
                throw ConfigurationError(
                    "ETCD_DATA_DIR names \(chosen), but \(fallback) also holds data. To keep the data of \(fallback), "
                        + "remove the variable. To use \(chosen), move the contents of \(fallback) away")
            }
        }

        let isInContainer = configuration.isInContainer || fallback == Self.imageDirectory
        if isInContainer, !configuration.isDryRun {
            for path in [chosen, configuration.walDirectory] where !path.isEmpty { try Self.checkVolume(path) }
        } else if !fallback.isEmpty, !configuration.isDryRun {
            for path in [chosen, configuration.walDirectory] where !path.isEmpty { try Self.checkWritable(path) }
        }

        // etcd's default directory is skipped here, because `EtcdTakeover` reports it with its own message.
        let own = [chosen, configuration.dataDirectory.isEmpty ? configuration.name + ".etcd" : chosen]
        for other in others where !own.contains(other.path) && Self.state(of: chosen) == .empty {
            let state = Self.state(of: other.path)
            guard state != .empty else { continue }
            throw ConfigurationError(
                "\(chosen) has no data, but \(other.source) names \(other.path), which \(state.rawValue). "
                    + "Name the directory to use in one place, or move the other one away to start with an empty store")
        }
    }

    private enum State: String {
        case empty
        case data = "holds data"
        case unreadable = "may hold data and cannot be read"
    }

    /// Recognises the directories of etcd and of all releases of Martlet.
    private static func state(of directory: String) -> State {
        for file in ["/member/snap/db", "/store/data.mdb"] {
            if access(directory + file, F_OK) == 0 { return .data }
            if errno == EACCES { return .unreadable }
        }
        return (try? SystemFileSystem().list(directory + "/member/wal"))?.isEmpty == false ? .data : .empty
    }

    private static func isSame(_ path: String, _ other: String) -> Bool {
        var first = stat()
        var second = stat()
        guard stat(path, &first) == 0, stat(other, &second) == 0 else { return path == other }
        return (first.st_dev, first.st_ino) == (second.st_dev, second.st_ino)
    }

    /// Returns the path, or its nearest parent that exists.
    private static func nearestExisting(_ path: String) -> String {
        var existing = path
        while access(existing, F_OK) != 0, errno == ENOENT, existing != "." {
            existing = existing.dropLast().prefix(beforeLastByte: "/").map { $0 + "/" } ?? "."
        }
        return existing
    }

    /// Throws if the container's user cannot write to the volume, or to the data that another user has left in it.
    private static func checkVolume(_ path: String) throws(ConfigurationError) {
        for directory in [path, path + "/member"] where access(nearestExisting(directory), W_OK) != 0 {
            let reason = String(cString: strerror(errno))
            throw ConfigurationError(
                "\(directory) cannot be written: \(reason). Mount a writable volume at \(path), and give it to the "
                    + "container's user. On the container's host: chown -R \(geteuid()):\(getegid()) DIRECTORY")
        }
    }

    /// Throws if the service cannot keep data at the path. The systemd unit's sandbox makes some directories read-only,
    /// and its private temporary directories are deleted when the service stops.
    private static func checkWritable(_ path: String) throws(ConfigurationError) {
        let existing = nearestExisting(path)
        guard access(existing, W_OK) == 0 else {
            let reason = String(cString: strerror(errno))
            throw ConfigurationError(
                "\(path) cannot be written: \(reason). Create it, and give it to the service's user with "
                    + "`chown -R martlet: \(shellWord(path))`. Under systemd, choose a directory outside /usr, "
                    + "/etc, /home and /root, or run `systemctl edit martlet` and add "
                    + "ReadWritePaths=\(unitWord(path)) and ProtectHome=read-only to [Service]")
        }

        guard let resolved = realpath(existing, nil) else { return }
        defer { free(resolved) }
        let mounts = (try? ConfigurationFile.contents(of: "/proc/self/mountinfo")) ?? []
        if isPrivate(String(cString: resolved), mounts: String(decoding: mounts, as: UTF8.self)) {
            throw ConfigurationError(
                "\(path) is in the service's private temporary directory, which systemd deletes at every stop: "
                    + "move the data to another directory, such as /var/lib/martlet")
        }
    }

    /// Returns whether the innermost mount of a path comes from systemd's `PrivateTmp`. Source: proc_pid_mountinfo(5).
    static func isPrivate(_ path: String, mounts: String) -> Bool {
        let parts = path.split(atByte: "/")
        var innermost: (depth: Int, root: Substring) = (0, "")
        for fields in mounts.split(separator: "\n").map({ $0.split(separator: " ") }) where fields.count > 4 {
            let point = fields[4].split(atByte: "/")
            if parts.starts(with: point), point.count >= innermost.depth { innermost = (point.count, fields[3]) }
        }
        return innermost.root.split(atByte: "/").contains { $0.hasPrefix("systemd-private-") }
    }
}
