import Glibc
import MartletClient
import MartletHost
import MartletPrimitives
import MartletToolSupport
import MartletTransportSecurity

/// The certificate, the private key and the CA certificate of one client of a cluster that has its own CA.
struct ClientFiles {
    private static let clockToleranceSeconds: Int64 = 3600

    let name: String
    let directory: String

    init(name: String, directory: String) throws(CommandError) {
        let isPlain = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.:@".contains($0)) }
        guard isPlain, (1...64).contains(name.count) else {
            throw .badArguments("a name must consist of 1 to 64 letters, digits or the characters -_.:@")
        }
        guard name != "root", name != "ca" else {
            throw .badArguments(
                "the names root and ca are reserved for the administrator and the CA: choose another name")
        }

        self.name = name
        self.directory = directory
    }

    var certificate: String { "\(directory)/\(name).crt" }
    var key: String { "\(directory)/\(name).key" }
    var root: String { "\(directory)/ca.crt" }

    /// The certificate's expiry time in seconds since 1970; nil unless the three files are intact and belong together.
    var end: Int64? {
        guard let own = try? PeerCertificate(file: certificate), let issuer = try? PeerCertificate(file: root),
            own.isSigned(by: issuer), own.commonName == name, own.publicKey == (try? KeyFile.publicKey(key))
        else { return nil }
        return own.notAfter
    }

    /// Asks a member to sign the client's key, which is created if it is missing, and writes the files.
    ///
    /// - Parameter mayShorten: True if the new certificate may expire before the old one, because the user has chosen
    ///   `ttl`. The old certificate is then kept only if the member's clock is behind.
    /// - Returns: Nil after writing a new certificate, or the reason why the old one was kept.
    func issue(for ttl: GoDuration, mayShorten: Bool = false, _ global: GlobalOptions) async throws -> String? {
        // Errors of `mkdir` are ignored, because writing the key then fails with an error of its own.
        for end in directory.indices.dropFirst()
        where directory[end] == "/" && !directory[end...].allSatisfy({ $0 == "/" }) {
            mkdir(String(directory[..<end]), 0o755)
        }
        let madeDirectory = mkdir(directory, 0o700) == 0
        let hadKey = access(key, F_OK) == 0

        do {
            let publicKey = String(decoding: Base64.url.encode(try KeyFile.ensure(key)), as: UTF8.self)
            let response = try await global.session {
                try await $0.issue("certificate", for: ttl, "&name=\(name)&key=\(publicKey)")
            }

            // The response contains the client's certificate and the CA's, separated by an empty line.
            let parts = response.split(separator: "\n\n").map { Array(($0.hasSuffix("\n") ? $0 : $0 + "\n").utf8) }
            guard parts.count == 2 else { throw CommandError.failure("the member's response cannot be read") }
            try store(root: parts[1])

            let newEnd = try PeerCertificate(pem: parts[0]).notAfter
            if let end, end > newEnd, !mayShorten || isBehind(memberTime: newEnd - Int64(ttl.seconds)) {
                return
                    "Kept \(certificate), which is valid until \(UTCTime.text(Int(end))). By the member's clock, a "
                    + "new one would expire at \(UTCTime.text(Int(newEnd)))."
            }

            try SecretFile.write(parts[0], to: certificate, isSecret: false)
            return nil
        } catch {
            if !hadKey { unlink(key) }
            if madeDirectory { rmdir(directory) }
            throw (error as? TLSError).map { CommandError(.io, $0.message) } ?? error
        }
    }

    /// True if the member's clock is behind this host's, or behind the time at which the old certificate was written.
    private func isBehind(memberTime: Int64) -> Bool {
        var status = stat()
        let written = stat(certificate, &status) == 0 ? Int64(status.st_mtim.tv_sec) : 0
        return memberTime < max(written, Int64(time(nil))) - Self.clockToleranceSeconds
    }

    /// Writes the CA certificate, unless the file belongs to another CA. CAs are compared by their public keys, because
    /// the certificate of the same CA has other bytes after a restore.
    private func store(root pem: [UInt8]) throws {
        if access(root, F_OK) == 0 {
            let new = try PeerCertificate(pem: pem)
            guard let old = try? PeerCertificate(file: root), old.publicKey == new.publicKey else {
                throw CommandError(.io, "\(root) is not this cluster's CA: move it aside, or choose another --out-dir")
            }
            if old.isSigned(by: new) { return }
        }

        try SecretFile.write(pem, to: root, isSecret: false)
    }
}
