import Glibc
import MartletClient
import MartletEtcdAPI
import MartletIOInterfaces
import MartletPrimitives
import MartletToolSupport
import MartletTransportSecurity
import NIOCore
import NIOPosix
import Synchronization

/// The password of `--user`. A command with several clients asks for it only once.
private let typedPassword = Mutex<[UInt8]?>(nil)

/// Clients for commands.
extension GlobalOptions {
    /// Runs `body` with a client of the given endpoints, or of those in the options. A `ClientError` ends the command
    /// with exit code 1 and the server's text.
    func session<Result: Sendable>(
        endpoints: [String]? = nil, _ body: (EtcdClient) async throws -> Result
    ) async throws -> Result {
        try await withClient(endpoints: endpoints) { client in
            do { return try await body(client) } catch let error as ClientError {
                // A wrong password gives the exit code of a failed connection, as in etcdctl.
                let isAuthenticationFailure = error.message.hasPrefix("etcdserver: authentication failed")
                throw CommandError(isAuthenticationFailure ? .badConnection : .failure, error.description)
            }
        }
    }

    /// The event loops of the commands' connections.
    var eventLoops: any EventLoopGroup { MultiThreadedEventLoopGroup.singleton }

    /// Like `session`, but throws a `ClientError` unchanged.
    func withClient<Result: Sendable>(
        endpoints: [String]? = nil, _ body: (EtcdClient) async throws -> Result
    ) async throws -> Result {
        let client = EtcdClient(
            try clientConfiguration(endpoints: endpoints), group: eventLoops)
        do {
            let result = try await body(client)
            await client.close()
            return result
        } catch {
            await client.close()
            throw error
        }
    }

    /// The settings of a client for these options.
    func clientConfiguration(endpoints texts: [String]? = nil) throws(CommandError) -> EtcdClient.Configuration {
        try checkRefused()

        var endpoints: [Endpoint] = []
        let list = if let texts { texts } else { try endpointList() }
        for text in list {
            guard let endpoint = Endpoint(text) else { throw .badArguments("bad endpoint \(GoText.quoted(text))") }
            endpoints.append(endpoint)
        }
        guard !endpoints.isEmpty else { throw CommandError(.badConnection, "etcdclient: no available endpoints") }

        var configuration = EtcdClient.Configuration(endpoints: endpoints)
        configuration.tls = try tlsConfiguration(endpoints)
        // Without a dial timeout, the command's timeout also limits connecting.
        configuration.dialTimeout = .nanoseconds(
            (dialTimeout.nanoseconds > 0 ? dialTimeout : commandTimeout).nanoseconds)
        configuration.requestTimeout = .nanoseconds(commandTimeout.nanoseconds)
        configuration.credentials = try credentials()
        configuration.token = authJwtToken.isEmpty ? nil : authJwtToken

        if keepaliveTime.nanoseconds > 0 {
            // Ten seconds is the minimum of etcdctl, too. Servers close connections that ping more often than every
            // five seconds.
            configuration.keepaliveTime = max(TimeAmount.seconds(10), .nanoseconds(keepaliveTime.nanoseconds))
            configuration.keepaliveTimeout = .nanoseconds(max(1, keepaliveTimeout.nanoseconds))
        }

        let limit = Int(Int32.max)
        configuration.sentMessageBytesMax = maxRequestBytes == 0 ? limit : min(limit, maxRequestBytes)
        configuration.receivedMessageBytesMax = maxRecvBytes == 0 ? limit : min(limit, maxRecvBytes)

        let isVerbose = debug
        configuration.onConnectionFailure = { endpoint, error in
            if isVerbose {
                Output.error("cannot connect to \(endpoint): \(error.message)")
            } else {
                ConnectionFailures.note(endpoint, error)
            }
        }
        configuration.onConnection = { ConnectionFailures.noteSuccess($0) }

        if let tls = configuration.tls {
            // Unusable files would fail every connection. Checking them here avoids retries until the timeout.
            do throws(ClientError) {
                _ = try Dialer(endpoints[0], tls: tls, timeout: configuration.dialTimeout)
            } catch { throw .badArguments(error.message) }
        }
        return configuration
    }

    /// TLS settings if a TLS file is given, plain text is forbidden, or an endpoint has the scheme https; else nil.
    func tlsConfiguration(_ endpoints: [Endpoint]) throws(CommandError) -> TLSConfiguration? {
        let isRequestedByFlags = !cert.isEmpty || !key.isEmpty || !cacert.isEmpty || !insecureTransport
        guard isRequestedByFlags || endpoints.contains(where: { $0.security == .tls }) else { return nil }

        guard cert.isEmpty == key.isEmpty else {
            throw .badArguments("KeyFile and CertFile must both be present[key: \(key), cert: \(cert)]")
        }
        for path in [cacert, cert, key] where !path.isEmpty && access(path, R_OK) != 0 {
            throw .badArguments("open \(path): \(errorText(errno).lowercased())")
        }

        var tls = TLSConfiguration.client(
            trustedCAFile: cacert.isEmpty ? nil : cacert, certificateFile: cert.isEmpty ? nil : cert,
            keyFile: key.isEmpty ? nil : key)
        tls.applicationProtocols = ["h2"]
        tls.insecureSkipVerify = insecureSkipTLSVerify
        // A forged SRV record can name any host, so the certificate must be valid for the domain.
        if !discoverySRV.isEmpty, !insecureDiscovery { tls.serverName = discoverySRV }
        return tls
    }

    /// The user and password from the flags. Asks for a missing password on the terminal.
    private func credentials() throws(CommandError) -> EtcdClient.Credentials? {
        if user.isEmpty { return nil }
        if !password.isEmpty { return .init(user: user, password: password) }
        if let colon = user.firstIndex(of: ":") {
            return .init(user: String(user[..<colon]), password: String(user[user.index(after: colon)...]))
        }

        let line = typedPassword.withLock { typed in
            if typed == nil { typed = readPassword() }
            return typed
        }
        guard let line else { throw .failure("failed to read the password") }
        return .init(user: user, password: String(decoding: line, as: UTF8.self))
    }

    /// The client URLs of all members, for `--cluster`.
    func clusterEndpoints() async throws -> [String] {
        do {
            let members = try await withClient { client in try await client.memberList() }.members
            return members.flatMap(\.clientUrls)
        } catch let error as ClientError {
            throw CommandError.failure("failed to fetch endpoints from etcd cluster member list: \(error)")
        }
    }
}

/// Reads a line from standard input, after `prompt` and without echo on a terminal. Returns nil at the end of input.
func readPassword(prompt: String = "Password: ") -> [UInt8]? {
    var originalSettings = termios()
    let isTerminal = tcgetattr(0, &originalSettings) == 0
    if isTerminal {
        Output.progress(prompt)
        var withoutEcho = originalSettings
        withoutEcho.c_lflag &= ~tcflag_t(ECHO)
        tcsetattr(0, TCSAFLUSH, &withoutEcho)
    }
    defer {
        if isTerminal {
            tcsetattr(0, TCSAFLUSH, &originalSettings)
            Output.error("")
        }
    }

    return StandardInput.readSingleLine()
}
