import MartletPrimitives

/// The file systems that are mounted, and those that should be. It touches none of them, because one may hang.
package struct MountTable {
    package struct Mount: Equatable {
        package let point: String
        /// The file system's type, such as `ext4` or `nfs4`.
        package let type: String
        /// True for a disk of this host that is mounted as a whole.
        let isDevice: Bool

        package var isSMB: Bool { type.hasSuffix("cifs") || type.hasPrefix("smb") }
        package var isNFS: Bool { type.hasPrefix("nfs") || type == "fuse.nfs" }
        package var isOnNetwork: Bool {
            isSMB || isNFS
                || ["fuse.", "ceph", "9p", "virtiofs", "gfs2", "ocfs2", "autofs"].contains(where: type.hasPrefix)
        }

        /// True if no other host can have these files. A directory that is bound from elsewhere may be shared.
        package var isOfThisHost: Bool { !isOnNetwork && (isDevice || point == "/") }
    }

    private let mounts: [Mount]
    private let planned: [String]

    /// - Parameters:
    ///   - mountInfo: The text of `/proc/self/mountinfo`.
    ///   - fstab: The text of `/etc/fstab`.
    package init(mountInfo: String, fstab: String) {
        mounts = mountInfo.split(separator: "\n").compactMap { line in
            let fields = line.split(separator: " ")
            guard let dash = fields.firstIndex(of: "-"), dash > 4, dash + 2 < fields.count else { return nil }
            return Mount(
                point: Self.path(fields[4]), type: String(fields[dash + 1]),
                isDevice: fields[3] == "/" && fields[dash + 2].hasPrefix("/dev/"))
        }

        planned = fstab.split(whereSeparator: \.isNewline).compactMap { line in
            let fields = line.split(whereSeparator: \.isWhitespace)
            guard fields.count > 1, !fields[0].hasPrefix("#"), fields[1].hasPrefix("/") else { return nil }
            return Self.path(fields[1])
        }
    }

    /// Reads this host's tables.
    ///
    /// - Parameter root: A prefix for the tables' paths; empty except in tests.
    package init(root: String = "") {
        func text(_ path: String) -> String { (try? HostFiles.read(root + path)) ?? "" }
        self.init(mountInfo: text("/proc/self/mountinfo"), fstab: text("/etc/fstab"))
    }

    package var points: [String] { mounts.map(\.point) }

    /// True if a backup location is a directory that no other host can have.
    package func isOfThisHost(_ location: String) -> Bool {
        location.hasPrefix("/") && mount(of: location)?.isOfThisHost == true
    }

    /// Returns the mount that contains the path, which must have no symlinks.
    package func mount(of path: String) -> Mount? {
        mounts.filter { Self.isInside(path, $0.point) }.reversed().max { $0.point.count < $1.point.count }
    }

    /// The mount point on the way to a path at which nothing is mounted, although fstab lists it. Nil if there is none.
    ///
    /// - Parameter known: A mount point that the path is known to have had; empty for none.
    package func missingMount(of path: String, known: String = "") -> String? {
        let present = mount(of: path)?.point ?? "/"
        let absent = planned.filter { Self.isInside(path, $0) && $0.count > present.count }
        // The disk may have moved to a directory further up, but not to the root.
        let isLost = known.count > present.count && mount(of: known)?.point == "/"

        return (absent + (isLost ? [known] : [])).first { point in
            // The kernel lists mount points with their symlinks resolved.
            let real = HostFiles.resolved(point)
            return !mounts.contains { $0.point == real }
        }
    }

    private static func isInside(_ path: String, _ directory: String) -> Bool {
        path.split(atByte: "/").starts(with: directory.split(atByte: "/"))
    }

    /// Decodes a path. Both tables use octal escapes, such as `\040` for a space.
    private static func path(_ field: Substring) -> String {
        let parts = field.split(atByte: "\\", omittingEmptySubsequences: false)
        let rest = parts.dropFirst().map { part -> String in
            guard let byte = UInt8(String(part.unicodeScalars.prefix(3)), radix: 8) else { return "\\" + part }
            return String(UnicodeScalar(byte)) + String(part.unicodeScalars.dropFirst(3))
        }
        return "/" + (String(parts[0]) + rest.joined()).split(atByte: "/").joined(separator: "/")
    }
}
