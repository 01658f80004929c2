import Glibc
import MartletEtcdFormats
import MartletIOInterfaces
import MartletPrimitives
import MartletSnapshots
import MartletSystemIO

extension SavedSnapshot {
    /// The path of the newest file in a directory that begins like a snapshot or a ZIP archive; nil if there is none.
    package static func newestFile(in directory: String) -> String? {
        var prefix = directory
        if prefix.unicodeScalars.last != "/" { prefix += "/" }

        var files: [(seconds: Int, path: String)] = []
        for name in (try? SystemFileSystem().list(directory)) ?? [] where isTypable(name) && !name.hasSuffix(".part") {
            var status = stat()
            guard stat(prefix + name, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { continue }
            files.append((seconds(inName: name) ?? status.st_mtim.tv_sec, prefix + name))
        }

        let newestFirst = files.sorted { $0 > $1 }.map(\.path)
        return newestFirst.first { (try? beginsLikeSnapshot($0)) == true }
    }

    /// k3s ends a snapshot's name with its time. Unlike the time of the file, that survives a copy.
    private static func seconds(inName name: String) -> Int? {
        guard let digits = name.split(atByte: "-").last?.prefix(beforeByte: "."), digits.count == 10 else { return nil }
        return Int(digits)
    }

    private static func beginsLikeSnapshot(_ path: String) throws -> Bool {
        let file = try SystemFileSystem().open(path, .readOnly)
        let isOwn = try file.read(count: SnapshotFormat.headerBytes, at: 0).withUnsafeBytes(SnapshotFormat.isSnapshot)
        return try isOwn || ZippedSnapshot.isArchive(file) || EtcdStore.isStore(file)
    }
}
