import ArgumentParser
import MartletClient
import MartletPrimitives
import MartletToolSupport
import MartletTransport
import NIOCore

struct ConsoleCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "console", abstract: "Print a link that opens the member's console in a browser",
        discussion: """
            The link works on this machine only, until you stop the command. Whoever has it can read all that your \
            certificate or user can read.
            """)

    @Option(help: "The port on 127.0.0.1; 0 for any free one.")
    var port: UInt16 = 0

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let port = Int(self.port)
        try await global.session { client in
            try await Self.checkConsole(client)

            // Swift's default generator takes its bytes from the kernel, so it is safe for a secret.
            let secret = (0..<16).map { _ in UInt8.random(in: 0...255) }.hex()
            let server = try await GRPCServer.make(
                group: global.eventLoops, dispatcher: { _ in NoCalls() },
                responder: { _, _ in ConsoleRelay(client: client, secret: secret) })

            let address: SocketAddress
            do {
                let listener = GRPCServer.Listener(address: .tcp(host: "127.0.0.1", port: port), isGRPCEnabled: false)
                address = try await server.bind(listener)
            } catch { throw CommandError.failure("cannot listen on 127.0.0.1:\(port): \(error)") }

            Interruption.catchSignals()
            let bound = address.port ?? port
            Output.write(text: "http://127.0.0.1:\(bound)/\(secret)/console/\n")
            Output.error("Open this link. Ctrl-C closes it. For a browser on another machine, first run there:")
            Output.error("  ssh -L \(bound):127.0.0.1:\(bound) THIS_HOST")

            await Interruption.wait()
            await server.shutdown(gracePeriod: .zero)
        }
    }

    private static func checkConsole(_ client: EtcdClient) async throws {
        let response = try await client.send(
            ConsoleRelay.request("GET", "/console/"), timeout: client.configuration.requestTimeout)
        if response.status == 200 { return }

        // The port may require TLS. A gRPC call then fails with an error that says so.
        if response.status == 400 { _ = try await client.status() }
        let reason = String(response.text.prefix(200).prefix { !$0.isNewline })
        throw CommandError.failure(
            response.status == 404 ? "the endpoint has no console: it is etcd, or has --enable-console=false" : reason)
    }
}

/// The dispatcher of a server that speaks only plain HTTP.
private final class NoCalls: RPCDispatcher {
    var methodCount: Int { 0 }
    func resolve(path: UnsafeRawBufferPointer) -> MartletTransport.RPCMethod? { nil }
    func hasService(_ service: String) -> Bool { false }
    func unary(_ call: RPCCall, message: UnsafeRawBufferPointer) {}
    func callStarted(_ call: RPCCall) -> (any RPCStreamHandler)? { nil }
}
