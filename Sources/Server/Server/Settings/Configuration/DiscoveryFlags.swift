import MartletTransport

/// The settings of the `--discovery-*` flags, by which a new member finds the others.
package struct DiscoveryFlags: Sendable {
    // Discovery by DNS.
    package var domain = ""
    package var serviceName = ""

    // Discovery through another cluster.
    package var token = ""
    package var endpoints: [String] = []
    package var dialSeconds = 2.0
    package var requestSeconds = 5.0
    package var allowsPlaintext = true
    package var skipsVerification = false
    package var certificateFile = ""
    package var keyFile = ""
    package var trustedCAFile = ""
    package var user = ""
    package var password = ""

    /// Parses the endpoints. An endpoint without a scheme uses TLS if any TLS flag is given.
    func urls() throws(ConfigurationError) -> [ServerURL] {
        let isSecure = !allowsPlaintext || skipsVerification || !certificateFile.isEmpty || !trustedCAFile.isEmpty
        return try endpoints.map { (text) throws(ConfigurationError) in
            guard let url = ServerURL(endpoint: text, defaultScheme: isSecure ? .https : .http) else {
                let reason = Flag.error(about: endpoints.joined(), "error parsing endpoint \"\(text)\"")
                throw ConfigurationError("--discovery-endpoints: \(reason)")
            }
            return url
        }
    }

    func validate(hasInitialCluster: Bool) throws(ConfigurationError) {
        if [hasInitialCluster, !domain.isEmpty, !endpoints.isEmpty].count(where: { $0 }) > 1 {
            throw ConfigurationError(
                "multiple discovery or bootstrap flags are set. "
                    + "Choose one of \"initial-cluster\", \"discovery-endpoints\" or \"discovery-srv\"")
        }
        if token.isEmpty != endpoints.isEmpty {
            throw ConfigurationError("both --discovery-token and --discovery-endpoints must be set")
        }
        if domain.isEmpty, !serviceName.isEmpty, !hasInitialCluster {
            throw ConfigurationError("--discovery-srv-name needs --discovery-srv")
        }
        if !token.isEmpty, dialSeconds == 0 || requestSeconds == 0 {
            throw ConfigurationError("--discovery-dial-timeout and --discovery-request-timeout must not be 0")
        }
        _ = try urls()
    }
}

extension FlagTable {
    static let discoveryByDNS: [Flag] = [
        .text("discovery-srv", "DOMAIN", "domain whose SRV records name the members", \.discovery.domain),
        .text("discovery-srv-name", "NAME", "suffix of the service in the SRV records", \.discovery.serviceName),
    ]

    static let discoveryByToken: [Flag] = [
        .text("discovery-token", "TOKEN", "name of the new cluster at the discovery service", \.discovery.token),
        .list(
            "discovery-endpoints", "URL,...", "a running cluster that is the discovery service", \.discovery.endpoints),
        .duration("discovery-dial-timeout", "time limit for connecting", default: "2s", \.discovery.dialSeconds),
        .duration("discovery-request-timeout", "time limit for a request", default: "5s", \.discovery.requestSeconds),
        .boolean(
            "discovery-insecure-transport", "use no TLS for endpoints without a scheme", \.discovery.allowsPlaintext),
        .boolean("discovery-insecure-skip-tls-verify", "accept any certificate", \.discovery.skipsVerification),
        .text("discovery-cert", "FILE", "client certificate for the service", \.discovery.certificateFile),
        .text("discovery-key", "FILE", "key of that certificate", \.discovery.keyFile),
        .text(
            "discovery-cacert", "FILE", "CA certificates that verify the discovery service", \.discovery.trustedCAFile),
        .text("discovery-user", "NAME[:PASSWORD]", "user at the service", \.discovery.user),
        .text("discovery-password", "PASSWORD", "password of that user", \.discovery.password),
    ]
}
