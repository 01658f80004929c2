import Glibc
import MartletMVCC

/// Gives a new file the same page size on every machine.
///
/// LMDB takes the page size from an existing file, and from the system for a new one. Some arm64 systems have pages of
/// 16 or 64 KiB. With these, each commit writes several times as much, and LMDB 0.9.24 can fail to split a page
/// (ITS#9806).
enum EmptyLMDBFile {
    private static let pageBytesMax = 32 << 10

    /// Writes the two roots of an empty database if the file is missing or empty, unless LMDB would choose this page
    /// size itself.
    static func create(path: String, pageBytes: Int) throws(StoreError) {
        guard pageBytes != min(sysconf(Int32(_SC_PAGESIZE)), pageBytesMax) else { return }
        var status = stat()
        if stat(path, &status) == 0, status.st_size > 0 { return }

        let descriptor = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw LMDBError.make(errno, "creating \(path)") }
        defer { close(descriptor) }

        let roots = emptyRoot(number: 0, pageBytes) + emptyRoot(number: 1, pageBytes)
        let count = write(descriptor, roots, roots.count)
        guard count != roots.count else { return }

        let code = count < 0 ? errno : ENOSPC
        // The next start would mistake partly written roots for damage.
        _ = ftruncate(descriptor, 0)
        throw LMDBError.make(code, "creating \(path)")
    }

    /// A page with LMDB's `MDB_meta` before the first commit.
    private static func emptyRoot(number: UInt64, _ pageBytes: Int) -> [UInt8] {
        typealias Layout = PageCheck.Layout
        var page = [UInt8](repeating: 0, count: pageBytes)
        page.withUnsafeMutableBytes { page in
            let content = Layout.pageHeadBytes
            let tables = content + 24

            page.storeBytes(of: number, as: UInt64.self)
            page.storeBytes(of: Layout.meta, toByteOffset: 10, as: UInt16.self)
            page.storeBytes(of: Layout.magic, toByteOffset: content, as: UInt32.self)
            page.storeBytes(of: Layout.formatVersion, toByteOffset: content + 4, as: UInt32.self)

            page.storeBytes(of: UInt32(pageBytes), toByteOffset: tables, as: UInt32.self)
            page.storeBytes(of: Layout.hasNumbers, toByteOffset: tables + 4, as: UInt16.self)

            // Neither the table of free pages nor the main table has a root, and the last page is the second.
            for table in 1...2 {
                page.storeBytes(of: .max, toByteOffset: tables + table * Layout.tableBytes - 8, as: UInt64.self)
            }
            page.storeBytes(of: 1, toByteOffset: tables + 2 * Layout.tableBytes, as: UInt64.self)
        }
        return page
    }
}
