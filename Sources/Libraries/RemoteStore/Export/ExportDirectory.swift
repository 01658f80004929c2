import FoundationEssentials
import Glibc
import MartletPrimitives
import MartletTransportSecurity

/// The files of an export: `NAMESPACE/RESOURCE/NAME.yaml`, with `_cluster` for objects without a namespace.
struct ExportDirectory {
    /// This file exists until the export has finished. It is no valid manifest, so nobody can apply half an export and
    /// prune the other half.
    private static let markerName = "EXPORT-DID-NOT-FINISH.yaml"
    /// File systems allow 255 bytes. That leaves room for a digest and the extension.
    private static let nameBytesMax = 200
    /// The C library declares `syncfs` only with _GNU_SOURCE, so Swift cannot import it.
    private static let syncFileSystem = unsafeBitCast(
        dlsym(nil, "syncfs"), to: (@convention(c) (Int32) -> Int32).self)

    private let path: String
    private var hasStarted = false
    private var marker: String { "\(path)/\(Self.markerName)" }

    /// Creates nothing yet, so that an export which cannot read the store can simply be repeated.
    init(_ path: String) throws(ObjectStoreError) {
        self.path = path
        guard !path.isEmpty else { throw .invalid("the name of the directory is empty") }
        guard FileManager.default.fileExists(atPath: path) else { return }

        guard let names = try? FileManager.default.contentsOfDirectory(atPath: path) else {
            throw .invalid("\(path) is not a directory that can be read")
        }
        guard names.isEmpty else { throw .invalid("\(path) is not empty: export into a new or empty directory") }
    }

    /// Returns the path of the new file; nil if the file exists already.
    mutating func write(_ text: String, for object: ObjectPlacement, isSecret: Bool) throws(ObjectStoreError) -> String?
    {
        try start()

        let namespace = object.namespace.map(Self.directoryName) ?? "_cluster"
        let directory = "\(path)/\(namespace)/\(Self.directoryName(object.resource.fullName))"
        try Self.createDirectory(directory)

        let file = "\(directory)/\(Self.fileName(object.name)).yaml"
        return try Self.createFile(file, text, mode: isSecret ? 0o600 : 0o666) ? file : nil
    }

    mutating func finish() throws(ObjectStoreError) {
        try start()

        // A power failure can leave unsynced files empty, and an apply would prune their objects. One sync of the file
        // system is much faster than one for each file.
        try syncMarker { Self.syncFileSystem($0) }
        guard unlink(marker) == 0 else { throw Self.failure(path) }
    }

    private mutating func start() throws(ObjectStoreError) {
        guard !hasStarted else { return }
        try Self.createDirectory(path)

        let text = "This export is incomplete. Remove the directory, and export again.\n"
        hasStarted = try Self.createFile(marker, text, mode: 0o666)
        guard hasStarted else { throw .invalid("another export is writing into \(path)") }

        // A power failure could leave an unsynced marker empty, and an apply accepts empty files.
        try syncMarker { fsync($0) }
    }

    private func syncMarker(with sync: (_ descriptor: Int32) -> Int32) throws(ObjectStoreError) {
        let file = open(marker, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw Self.failure(marker) }
        defer { close(file) }

        guard sync(file) == 0 else { throw Self.failure(path) }
    }

    /// A name as one component of a path. It contains no slash and does not begin with a dot. Capitals are escaped too,
    /// so different names stay different on a file system that ignores case.
    static func fileName(_ name: String) -> String {
        var escaped = ""
        for byte in name.utf8 {
            switch Unicode.Scalar(byte) {
            case "." where escaped.isEmpty: escaped = "%2e"
            case "a"..."z", "0"..."9", "-", ".": escaped.unicodeScalars.append(Unicode.Scalar(byte))
            default: escaped += "%" + [byte].hex()
            }
        }
        if 1...nameBytesMax ~= escaped.utf8.count { return escaped }

        let digest = Array(name.utf8).withUnsafeBytes { Digest.sha256($0) }
        return "\(escaped.prefix(nameBytesMax))_\(Array(digest.prefix(12)).hex())"
    }

    /// A directory must not be named like a manifest, or an apply would try to read it as one.
    private static func directoryName(_ name: String) -> String {
        let escaped = fileName(name)
        return Manifests.extensions.contains { escaped.hasSuffix("." + $0) } ? escaped + "_" : escaped
    }

    /// Creates the missing parents too.
    private static func createDirectory(_ path: String) throws(ObjectStoreError) {
        if mkdir(path, 0o777) == 0 || errno == EEXIST { return }
        guard errno == ENOENT, let parent = path.prefix(beforeLastByte: "/") else { throw failure(path) }

        try createDirectory(parent)
        guard mkdir(path, 0o777) == 0 || errno == EEXIST else { throw failure(path) }
    }

    /// Returns false if the file exists. It never writes through a symlink.
    private static func createFile(_ path: String, _ text: String, mode: mode_t) throws(ObjectStoreError) -> Bool {
        let file = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode)
        if file < 0, errno == EEXIST { return false }
        guard file >= 0 else { throw failure(path) }

        var rest = Array(text.utf8)[...]
        while !rest.isEmpty {
            let written = rest.withUnsafeBytes { Glibc.write(file, $0.baseAddress, $0.count) }
            if written < 0, errno != EINTR {
                let error = failure(path)
                close(file)
                throw error
            }
            rest = rest.dropFirst(max(0, written))
        }

        // NFS reports a full disk only here.
        guard close(file) == 0 else { throw failure(path) }
        return true
    }

    private static func failure(_ path: String, code: Int32 = errno) -> ObjectStoreError {
        .invalid("cannot write \(path): \(String(cString: strerror(code)))")
    }
}
