import Glibc
import MartletDataTransfer

/// libsqlite3. It is loaded at run time, so that `martletctl` starts on a host without it.
struct SQLiteLibrary {
    private static let missing: TransferError = TransferError(
        "kine's file needs libsqlite3.so.0: install libsqlite3-0 or sqlite-libs")

    private let handle: UnsafeMutableRawPointer

    init() throws {
        guard let handle = dlopen("libsqlite3.so.0", RTLD_NOW | RTLD_LOCAL) else { throw Self.missing }
        self.handle = handle
    }

    /// The function `sqlite3_NAME`.
    func find<Function>(_ name: String) throws -> Function {
        guard let address = dlsym(handle, "sqlite3_" + name) else { throw Self.missing }
        return unsafeBitCast(address, to: Function.self)
    }
}
