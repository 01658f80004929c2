package import MartletTransportSecurity

extension PeerTLS {
    /// Runs a TLS handshake of this member with itself at `host`, in memory. If it fails, members with the same
    /// settings would refuse this one.
    package func rehearse(host: String) throws(TLSError) {
        guard var server else { throw TLSError(.configuration, "--peer-cert-file is not given") }
        server.allowedCommonNames = allowedCommonNames
        server.allowedHostnames = allowedHostnames
        try TLSRehearsal.run(server: server, client: client, serverName: serverName ?? host)
    }
}
