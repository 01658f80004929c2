/// The settings of `martlet gateway`, with etcd's defaults. A member does not use them.
package struct ProxyFlags: Sendable {
    package var listenAddress = "127.0.0.1:23790"
    /// Empty for `defaultEndpoint`.
    package var endpoints: [String] = []
    package var retrySeconds = 60.0
    package var trustsDNS = false
    package var trustedCAFile = ""

    static let defaultEndpoint = "127.0.0.1:2379"
}

extension FlagTable {
    /// The flags of `martlet gateway`. As in etcd, they have no environment variables.
    static let proxy: [Flag] =
        [
            .text("listen-addr", "HOST:PORT", "where clients connect", \.proxy.listenAddress),
            .custom("endpoints", "HOST:PORT,...", "the members; may be repeated", default: ProxyFlags.defaultEndpoint) {
                (configuration, text) throws(ConfigurationError) in
                configuration.proxy.endpoints +=
                    text.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
            },
            .duration("retry-delay", "time for which a failed member is avoided", default: "1m", \.proxy.retrySeconds),
            .boolean("insecure-discovery", "use SRV records without checking certificates", \.proxy.trustsDNS),
            .text("trusted-ca-file", "FILE", "CAs that verify members from SRV records", \.proxy.trustedCAFile),
        ] + discoveryByDNS
}
