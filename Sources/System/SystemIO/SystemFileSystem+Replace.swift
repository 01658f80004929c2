internal import Glibc
package import MartletIOInterfaces
internal import MartletPrimitives

extension SystemFileSystem {
    /// Replaces a file atomically and durably, even while other processes do the same. The file gets exactly this mode,
    /// whatever the umask.
    package func replace(_ path: String, with contents: [UInt8], mode: UInt32) throws(IOError) {
        try replace(path, with: Bytes(contents), suffix: ".tmp\(getpid())") { (file) throws(IOError) in
            guard let opened = file as? SystemFile, fchmod(opened.descriptor, mode) == 0 else {
                throw IOError(.create, file.path, errno: errno)
            }
        }
    }
}
