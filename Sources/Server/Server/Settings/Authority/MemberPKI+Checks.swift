import Glibc
import Logging
import MartletTransportSecurity
import Synchronization

/// Checks the files. A certificate's signature is its checksum, and the two halves of a key check each other.
extension MemberPKI {
    /// Reads a certificate. Returns nil if the file cannot be read, is damaged, or was signed by another CA.
    static func certificate(in path: String, signedBy root: PeerCertificate) -> PeerCertificate? {
        guard let certificate = try? PeerCertificate(file: path), certificate.isSigned(by: root) else { return nil }
        return certificate
    }

    /// Returns the public half of a key. A missing key is created, and a damaged one is moved aside and replaced.
    func renewKeyIfDamaged(_ path: String, _ logger: Logger) throws(TLSError) -> [UInt8] {
        do throws(TLSError) { return try KeyFile.ensure(path) } catch {
            guard error.code == .key, rename(path, path + ".damaged") == 0 else { throw error }
            logger.warning("replaced a damaged key", metadata: ["file": "\(path)", "error": "\(error.message)"])
            return try KeyFile.ensure(path)
        }
    }

    /// Returns the first missing or damaged file among the certificates that the listeners need; nil if all are valid.
    func firstUnusableCertificate(key: [UInt8]) -> String? {
        for (path, rootPath) in [(serverCertificate, root), (peerCertificate, peerRoot)] {
            guard let root = try? PeerCertificate(file: rootPath), root.isSigned(by: root) else { return rootPath }
            if Self.certificate(in: path, signedBy: root)?.publicKey != key { return path }
        }
        return nil
    }
}

/// What is wrong with a member's keys and certificates while it runs. Any thread.
final class PKIFaults: Sendable {
    private let fault = Mutex<String?>(nil)

    /// A sentence that names the file; nil if all files are sound.
    var current: String? { fault.withLock { $0 } }

    /// Returns whether the fault is new.
    @discardableResult
    func set(_ new: String?) -> Bool {
        fault.withLock { fault in
            defer { fault = new }
            return fault != new
        }
    }
}

extension PeerCertificate {
    /// Returns whether the certificate has all these hosts. A host may be a wildcard.
    func names(all hosts: [String]) -> Bool { hosts.allSatisfy { dnsNames.contains($0) || isValid(for: $0) } }
}
