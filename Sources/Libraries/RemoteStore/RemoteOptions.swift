import MartletClient
import MartletTransportSecurity
import NIOCore

/// The settings of a remote store.
public struct RemoteOptions: Sendable {
    /// The servers, each as `host:port`, `http://host:port`, `https://host:port` or `unix://path`. Calls go to the
    /// first endpoint that responds, and to the next one when it fails.
    public var endpoints: [String]
    /// The prefix of all keys, like the API server's `--etcd-prefix`.
    public var prefix = "/registry"
    /// TLS for endpoints with `https` and, if set, for endpoints without a scheme.
    public var tls: TLSOptions?
    /// Time limit for a call, including repetitions.
    public var requestTimeout = Duration.seconds(5)
    /// Time limit for making a connection.
    public var connectTimeout = Duration.seconds(2)
    /// User and password for stores with authentication.
    public var credentials: (user: String, password: String)?

    public init(endpoints: [String], tls: TLSOptions? = nil) {
        self.endpoints = endpoints
        self.tls = tls
    }

    /// The certificates for verifying the server and for authenticating this client.
    public struct TLSOptions: Sendable, Hashable {
        /// A PEM file with the certificate authorities that verify the server; nil for the system's.
        public var trustedCAFile: String?
        /// This client's certificate, a PEM file.
        public var certificateFile: String?
        /// The certificate's key, a PEM file.
        public var keyFile: String?
        /// The name that the server's certificate must have; nil for the endpoint's host.
        public var serverName: String?

        public init(
            trustedCAFile: String? = nil, certificateFile: String? = nil, keyFile: String? = nil,
            serverName: String? = nil
        ) {
            self.trustedCAFile = trustedCAFile
            self.certificateFile = certificateFile
            self.keyFile = keyFile
            self.serverName = serverName
        }
    }

    func configuration() throws(ObjectStoreError) -> EtcdClient.Configuration {
        var parsed: [Endpoint] = []
        for text in endpoints {
            guard let endpoint = Endpoint(text) else { throw .invalid("\"\(text)\" is not a valid endpoint") }
            parsed.append(endpoint)
        }
        guard !parsed.isEmpty else { throw .invalid("no endpoint is given") }

        var configuration = EtcdClient.Configuration(endpoints: parsed)
        if let tls {
            let client = TLSConfiguration.client(
                trustedCAFile: tls.trustedCAFile, serverName: tls.serverName, certificateFile: tls.certificateFile,
                keyFile: tls.keyFile)
            do throws(TLSError) { try client.validate() } catch { throw .invalid(error.message) }
            configuration.tls = client
        }

        configuration.requestTimeout = TimeAmount(requestTimeout)
        configuration.dialTimeout = TimeAmount(connectTimeout)
        if let credentials {
            configuration.credentials = .init(user: credentials.user, password: credentials.password)
        }
        return configuration
    }
}
