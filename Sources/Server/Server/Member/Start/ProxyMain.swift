import Logging
import MartletPrimitives
import MartletTransport
import MartletTransportSecurity
import NIOCore
import NIOPosix

/// The entry point of `martlet gateway`, a stateless TCP proxy for the members.
enum ProxyMain {
    /// Runs until SIGTERM or SIGINT. Call it on the main thread, before any other thread starts.
    static func run(_ configuration: ServerConfiguration) -> Never {
        DescriptorLimit.raise()

        let queue: LogQueue
        do { queue = try LogQueue(configuration) } catch { ProcessControl.stop(reason: "\(error)") }
        _ = WorkerThread.start("martlet-logs") { queue.run() }
        let handler = QueueLogHandler(queue: queue, level: configuration.logLevel)
        let logger = Logger(label: "martlet") { _ in handler }

        TaskThreads.start()
        Task {
            do { try await start(configuration, logger) } catch { ProcessControl.stop(reason: "\(error)", log: queue) }
        }

        let received = ProcessControl.waitForStop()
        queue.closeAndWait(milliseconds: ProcessControl.outputMillisecondsMax)
        ProcessControl.end(after: received)
    }

    private static func start(_ configuration: ServerConfiguration, _ logger: Logger) async throws {
        let flags = configuration.proxy
        guard let own = try? ServerURL("http://" + flags.listenAddress) else {
            throw ConfigurationError("failed to validate listen address: \(flags.listenAddress)")
        }

        let servers =
            configuration.discovery.domain.isEmpty ? try listed(flags) : try await discovered(configuration, logger)
        for server in servers {
            guard try await NIOThreadPool.singleton.runIfActive({ loopsBack(server.url, to: own) }) else { continue }
            throw ConfigurationError(
                "endpoint \(server.url) should not resolve to the gateway listen addr (\(flags.listenAddress))")
        }

        let proxy = TCPProxy(servers, retryDelay: TimeAmount(Duration.seconds(flags.retrySeconds))) { url, failure in
            if let failure {
                logger.warning("deactivated endpoint", metadata: ["address": "\(url)", "error": "\(failure)"])
            } else {
                logger.info("activated", metadata: ["address": "\(url)"])
            }
        }

        _ = try await proxy.listen(on: own, group: MultiThreadedEventLoopGroup.singleton)
        logger.info(
            "ready to proxy client requests",
            metadata: ["endpoints": "\(servers.map(\.url.description).joined(separator: ","))"])
        ProcessControl.notifyReady()
    }

    private static func listed(_ flags: ProxyFlags) throws -> [ServiceRecord] {
        try (flags.endpoints.isEmpty ? [ProxyFlags.defaultEndpoint] : flags.endpoints).map { text in
            guard let url = ServerURL(endpoint: text.trimmed) else {
                throw ConfigurationError("error parsing endpoint \"\(text)\"")
            }
            return ServiceRecord(url: url)
        }
    }

    /// The members in the SRV records. Unless DNS is trusted, a member must show a certificate for the domain.
    private static func discovered(
        _ configuration: ServerConfiguration, _ logger: Logger
    ) async throws -> [ServiceRecord] {
        let dns = configuration.discovery
        let records = try await NIOThreadPool.singleton.runIfActive {
            try NameLookup.servers(of: .clients, name: dns.serviceName, domain: dns.domain)
        }
        if configuration.proxy.trustsDNS { return records }

        let tls = try TLSContextSource(
            .client(trustedCAFile: configuration.proxy.trustedCAFile.nonEmpty, serverName: dns.domain))
        var verified: [ServiceRecord] = []
        for record in records {
            do throws(RPCStatus) {
                guard record.url.isSecure else { throw RPCStatus(.unavailable, "the endpoint has no TLS") }
                let channel = try await RPCChannel.connect(
                    to: record.url.address, on: MultiThreadedEventLoopGroup.singleton, security: .client(tls))
                await channel.close()
                verified.append(record)
            } catch {
                logger.warning(
                    "failed to validate discovered endpoint",
                    metadata: ["address": "\(record.url)", "error": "\(error.message)"])
            }
        }

        guard !verified.isEmpty else {
            throw ConfigurationError(
                "no endpoints found: no member shows a certificate for \(dns.domain); "
                    + "see --trusted-ca-file and --insecure-discovery")
        }
        return verified
    }

    /// True if connections to `server` would come back to the proxy. Blocks while names are looked up.
    private static func loopsBack(_ server: ServerURL, to own: ServerURL) -> Bool {
        guard case .tcp(let host, let port) = server.address, case .tcp(let ownHost, port) = own.address else {
            return false
        }

        func addresses(_ host: String) -> [String] {
            ((try? NameLookup.addresses(of: host, port: port)) ?? []).compactMap(\.ipAddress)
        }

        let wildcardHosts = ["", "0.0.0.0", "::"]
        guard wildcardHosts.contains(ownHost) else {
            return addresses(host).contains(where: addresses(ownHost).contains)
        }
        let local = wildcardHosts + ((try? System.enumerateDevices()) ?? []).compactMap { $0.address?.ipAddress }
        return addresses(host).contains { $0.hasPrefix("127.") || local.contains($0) }
    }
}
