import Glibc
package import MartletHostPlans
import MartletIOInterfaces
import MartletPrimitives

/// Finds Martlet's binaries, the units that martletctl writes, and the manual.
package enum InstallationInspector {
    /// The manual that was installed with the running binary.
    package static var manual: InstalledManual { manual(ofBinary: HostFiles.resolved("/proc/self/exe")) }

    /// - Parameter root: A prefix for every path; empty except in tests.
    static func facts(root: String) -> InstallationFacts {
        var facts = InstallationFacts()
        facts.manual = manual
        facts.filesAtFallbackPath = filesAtFallbackPath(root: root)

        if let martletctl = installedMartletctl(root: root), martletctl != facts.martletctl {
            let paths = unprotectedPaths(leadingTo: martletctl, root: root)
            facts.unprotectedPath = paths.first
            facts.worldWritablePath = paths.first { isWorldWritable(root + $0) }
            if facts.unprotectedPath == nil { facts.martletctl = martletctl }
        }
        return facts
    }

    /// Looks in the two places that `install.sh` uses, and in an unpacked tarball.
    static func manual(ofBinary binary: String) -> InstalledManual {
        let binaries = parentDirectory(of: binary)
        let candidates = ["/share/martlet/docs", "/docs", "/../share/martlet/docs"].map {
            InstalledManual(directory: HostFiles.resolved(binaries + $0))
        }
        return candidates.first { HostFiles.exists($0.byHand) } ?? InstalledManual()
    }

    // MARK: Units

    /// A file that exists stays where it is. So the doctor's timer, for which `/usr` is always read-only, finds the
    /// same files as the command that wrote them.
    static func filesAtFallbackPath(root: String, isReadOnly: (String) -> Bool = isReadOnly) -> Set<HostFile> {
        Set(HostFile.allCases).filter { file in
            guard let fallback = file.fallbackPath, !HostFiles.exists(root + file.rawValue) else { return false }

            let text = (try? HostFiles.read(root + fallback)) ?? ""
            return text.hasPrefix("# Written by martletctl") || isReadOnly(root + file.rawValue)
        }
    }

    /// True if the path is, or would be created, on a read-only file system.
    private static func isReadOnly(_ path: String) -> Bool {
        var status = statvfs()
        guard let existing = ancestry(of: path).last(where: HostFiles.exists), statvfs(existing, &status) == 0 else {
            return false
        }
        return status.f_flag & UInt(ST_RDONLY) != 0
    }

    // MARK: Binaries

    /// Returns the `martletctl` that belongs to the installed units. The running binary would be the wrong choice,
    /// because it may be a download that is deleted tomorrow.
    private static func installedMartletctl(root: String) -> String? {
        for unit in ["martlet-doctor.service", Unit.martlet.rawValue] {
            guard let binary = ServiceSettings(unit, root: root).command.first, binary.hasPrefix("/") else { continue }
            let candidate = parentDirectory(of: binary) + "/martletctl"
            if HostFiles.exists(root + candidate) { return candidate }
        }
        return nil
    }

    /// Returns the paths on the way to a binary, or to the target of its symlink, that another user can write.
    private static func unprotectedPaths(leadingTo binary: String, root: String) -> [String] {
        let target = String(HostFiles.resolved(root + binary).dropFirst(HostFiles.resolved(root).count))
        var top = stat()
        guard stat(root + "/", &top) == 0 else { return ["/"] }

        return (ancestry(of: binary) + ancestry(of: target)).filter { path in
            var status = stat()
            guard stat(root + path, &status) == 0 else { return true }

            // The owner and the group of the top directory are root's.
            let hasOtherOwner = status.st_uid != top.st_uid
            let otherGroupCanWrite = status.st_mode & S_IWGRP != 0 && status.st_gid != top.st_gid
            return hasOtherOwner || otherGroupCanWrite || isWorldWritable(root + path)
        }
    }

    private static func isWorldWritable(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IWOTH != 0
    }

    /// For `/opt/bin`, returns `/opt` and `/opt/bin`.
    private static func ancestry(of path: String) -> [String] {
        let names = path.split(atByte: "/")
        return names.indices.map { "/" + names[...$0].joined(separator: "/") }
    }
}
