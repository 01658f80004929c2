package import MartletTransportSecurity

extension PeerTLS {
    /// Lets this member dial itself at `host`, in memory. Members with the same settings refuse what fails here.
    package func rehearse(host: String) throws(TLSError) {
        guard var server else { throw TLSError(.configuration, "--peer-cert-file is not given") }
        (server.allowedCommonNames, server.allowedHostnames) = (allowedCommonNames, allowedHostnames)
        try TLSRehearsal.run(server: server, client: client, serverName: serverName ?? host)
    }
}
