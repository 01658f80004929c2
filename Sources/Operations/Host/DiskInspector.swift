import FoundationEssentials
import Glibc
import MartletHostPlans
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO

/// Finds the disks on which the store and k3s have their data.
enum DiskInspector {
    /// These file systems cannot hold a store: they preserve neither owners nor the order of writes, or are remote.
    private static let unfitSystems = ["vfat", "exfat", "ntfs", "fuse", "nfs", "cifs", "smb", "ceph", "9p", "virtiofs"]
    /// The unit hides these directories from the service, except for the last, which users erase together with k3s.
    private static let unfitDirectories = [
        "/home", "/root", "/usr", "/etc", "/boot", "/run", "/tmp", "/var/tmp", "/var/lib/rancher",
    ]

    static func facts(_ layout: HostLayout) -> DiskFacts {
        var disks = DiskFacts()
        if let link = try? FileManager.default.destinationOfSymbolicLink(atPath: HostPath.data) {
            disks.isStoreTargetMissing = !HostFiles.exists(HostPath.data)
            disks.storeTarget = disks.isStoreTargetMissing ? link : HostFiles.resolved(HostPath.data)
            return disks
        }

        // Continue only if the store would be on the system disk while k3s' data is on another.
        let system = device(of: parentDirectory(of: HostPath.data))
        let k3sDirectory = HostFiles.resolved(nearest(layout.k3sServer + "/db"))
        guard device(of: nearest(HostPath.data)) == system, device(of: k3sDirectory) != system, k3sDirectory != "/",
            let mount = mount(of: k3sDirectory), mount.point != "/"
        else { return disks }
        disks.k3sDirectory = k3sDirectory

        let closed = unfitDirectories + [HostFiles.resolved(layout.k3sData)]
        guard !unfitSystems.contains(where: mount.system.hasPrefix), isOpenToAll(mount.point),
            !closed.contains(where: { (mount.point + "/").hasPrefix($0 + "/") }),
            mount.point.allSatisfy({ $0.isLetter || $0.isNumber || "/-_.".contains($0) })
        else { return disks }

        // A directory with files may be the store of an earlier disk.
        let candidates = (1...9).map { mount.point + "/martlet-store" + ($0 == 1 ? "" : "-\($0)") }
        disks.directoryBesideK3s = candidates.first { HostFiles.names(in: $0).isEmpty }
        return disks
    }

    /// Returns the mount that contains the path, which must have no symlinks.
    static func mount(of path: String) -> (point: String, system: String)? {
        let parts = path.split(atByte: "/")
        let lines = ((try? HostFiles.read("/proc/self/mounts")) ?? "").split(separator: "\n")
        let mounts = lines.map { $0.split(separator: " ") }.filter {
            $0.count > 2 && parts.starts(with: $0[1].split(atByte: "/"))
        }
        // If two mounts have the same mount point, the later one hides the earlier.
        return mounts.reversed().max { $0[1].count < $1[1].count }.map { (String($0[1]), String($0[2])) }
    }

    /// Returns the free space on the disk that contains the path, or that would contain it.
    static func freeBytes(at path: String) -> UInt64 { (try? SystemFileSystem().freeBytes(nearest(path))) ?? .max }

    private static func nearest(_ path: String) -> String {
        HostFiles.exists(path) || path == "/" ? path : nearest(parentDirectory(of: path))
    }

    private static func device(of path: String) -> dev_t? {
        var status = stat()
        return stat(path, &status) == 0 ? status.st_dev : nil
    }

    private static func isOpenToAll(_ directory: String) -> Bool {
        var status = stat()
        guard stat(directory, &status) == 0, status.st_mode & S_IXOTH != 0 else { return false }
        return directory == "/" || isOpenToAll(parentDirectory(of: directory))
    }
}
