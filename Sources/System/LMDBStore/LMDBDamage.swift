import CMartletLMDB
package import MartletMVCC
import MartletPrimitives
import Synchronization

/// Handles assertions that fail in LMDB because the file is damaged. LMDB alone would abort the process without naming
/// the file.
package enum LMDBDamage {
    private static let handler = Mutex<(@Sendable (StoreError) -> Never)?>(nil)

    /// Sets the function that exits the process. Its argument names the file. Without the function, the process traps.
    package static func handle(_ end: @escaping @Sendable (StoreError) -> Never) { handler.withLock { $0 = end } }

    /// LMDB calls this on the thread that found the damage. The function must not return.
    static func found(in environment: OpaquePointer?, _ assertion: UnsafePointer<CChar>?) -> Never {
        let detail = "LMDB: " + (assertion.map { String(cString: $0) } ?? "an assertion failed")
        let error = StoreError.corrupted(revision: nil, detail: detail, file: LMDBFiles.path(of: environment))
        if let end = handler.withLock({ $0 }) { end(error) }
        invariantFailed("\(error)")
    }
}
