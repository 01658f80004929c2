import CMartletOpenSSL
import NIOCore

/// Tries TLS settings in memory, before any connection depends on them.
package enum TLSRehearsal {
    /// Runs a handshake between the two sides. Throws the errors of `TLSContext`, or the first refusal.
    package static func run(server: TLSConfiguration, client: TLSConfiguration, serverName: String) throws(TLSError) {
        var accepting = try TLSSession(context: TLSContext(server))
        var dialling = try TLSSession(context: TLSContext(client), serverName: serverName)
        var toServer = ByteBuffer()
        var toClient = ByteBuffer()
        var plaintext = ByteBuffer()

        try check(dialling.start(into: &toServer))
        while toServer.readableBytes > 0 {
            try check(accepting.receive(&toServer, plaintext: &plaintext, output: &toClient))
            try check(dialling.receive(&toClient, plaintext: &plaintext, output: &toServer))
        }
    }

    /// Returns whether a peer that trusts `trustedFile` can accept certificates from a CA in `file`: the CA is in both
    /// files, or a trusted CA has signed it.
    package static func trusts(_ trustedFile: String, authoritiesOf file: String) throws(TLSError) -> Bool {
        let trusted = try TLSContext.certificates(inFile: trustedFile)
        defer { trusted.forEach { X509_free($0) } }
        let others = try TLSContext.certificates(inFile: file)
        defer {
            others.forEach { X509_free($0) }
            ERR_clear_error()
        }

        return trusted.contains { authority in
            let key = X509_get0_pubkey(authority)
            return others.contains { EVP_PKEY_eq(X509_get0_pubkey($0), key) == 1 || X509_verify($0, key) == 1 }
        }
    }

    private static func check(_ event: TLSSession.Event) throws(TLSError) {
        if case .failed(let error) = event { throw error }
    }
}
