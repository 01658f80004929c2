import CMartletPlatform
import Glibc
import MartletPrimitives

/// Checks in tests that no thread which carries heartbeats or other clients' calls touches an LMDB file. Any page of
/// the file's map may be on the disk, so every such access could stall the member.
package enum FileAccessCheck {
    /// True if the environment has `MARTLET_STRICT_READS=1`. A forbidden access then stops the process. The server also
    /// keeps no persisted record in memory, so that tests take the paths to the file.
    package static let isStrict = getenv("MARTLET_STRICT_READS").map { String(cString: $0) } == "1"

    /// Forbids the calling thread to touch a store's file from now on.
    package static func forbidOnThisThread() { martlet_mark_serving_thread() }

    @inline(__always)
    static func check() {
        guard _slowPath(isStrict) else { return }
        invariant(martlet_is_serving_thread() == 0, "a thread that serves others touches the store's file")
    }
}
