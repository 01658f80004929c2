import Glibc
import MartletServerProcesses
import MartletTestSupport
import NIOCore
import NIOPosix
import Testing

@testable import MartletTransport

/// Tests URLs and addresses as operators write them. Sources: etcd's `types.NewURLs`, Go's `net`.
struct AddressTests {
    @Test(arguments: [
        ("http://localhost:2379", "http://localhost:2379"), (" HTTPS://Etcd-0.Example:1 ", "https://etcd-0.example:1"),
        ("http://[2001:DB8:0:0:0:0:0:1]:80", "http://[2001:db8::1]:80"), ("https://[::1]:0", "https://[::1]:0"),
        ("http://[fe80::1%25eth0]:1", "http://[fe80::1%25eth0]:1"), ("http://:2379", "http://:2379"),
        ("http://my_service:1", "http://my_service:1"), ("unix:///run/m.sock", "unix:///run/m.sock"),
        ("unixs://m.sock:1", "unixs://m.sock:1"), ("unix:/run/m.sock", "unix:///run/m.sock"),
    ])
    func good(text: String, normal: String) throws {
        let url = try ServerURL(text)
        #expect(url.description == normal)
        #expect(try ServerURL(normal) == url)
    }

    @Test(arguments: [
        ("", "URL scheme must be http, https, unix, or unixs: "),
        ("localhost:2379", "URL scheme must be http, https, unix, or unixs: localhost:2379"),
        ("ftp://h:1", "URL scheme must be http, https, unix, or unixs: ftp://h:1"),
        ("http://h", #"URL address does not have the form "host:port": http://h"#),
        ("http://h:", #"URL address does not have the form "host:port": http://h:"#),
        ("http:/h:1", #"URL address does not have the form "host:port": http:/h:1"#),
        ("http://h:65536", #"URL address does not have the form "host:port": http://h:65536"#),
        ("http://h:+1", #"URL address does not have the form "host:port": http://h:+1"#),
        ("http://::1:2379", #"URL address does not have the form "host:port": http://::1:2379"#),
        ("http://[::1]", #"URL address does not have the form "host:port": http://[::1]"#),
        ("http://[::1:1", #"URL address does not have the form "host:port": http://[::1:1"#),
        ("http://h:1/", "URL must not contain a path: http://h:1/"),
        ("http://h:1/a", "URL must not contain a path: http://h:1/a"),
        ("http://[::x]:1", #"invalid IPv6 address "::x" in URL: http://[::x]:1"#),
        ("http://h h:1", #"invalid character " " in host name: http://h h:1"#),
        ("http://${IP}:1", #"invalid character "$" in host name: http://${IP}:1"#),
        ("https://NODE_IP:1", #""NODE_IP" is a placeholder: write the address or name of the host: https://NODE_IP:1"#),
        ("unix://", "URL has no socket path: unix://"),
    ])
    func bad(text: String, reason: String) {
        #expect(throws: ServerURLError(reason)) { try ServerURL(text) }
    }

    @Test func lists() throws {
        #expect(try ServerURL.list("http://a:1, http://b:2").map(\.description) == ["http://a:1", "http://b:2"])
        #expect(try ServerURL.list("").isEmpty)
        #expect(throws: ServerURLError.self) { try ServerURL.list("http://a:1,") }
    }

    @Test(arguments: [
        ("http://localhost:1", "http://127.0.0.1:1", true), ("http://127.0.0.1:1", "http://127.0.0.1:2", false),
        ("http://127.0.0.1:1", "https://127.0.0.1:1", false), ("http://127.0.0.1:1", "http://127.0.0.2:1", false),
        ("http://127.0.0.1:1,http://[::1]:1", "http://[0:0:0:0:0:0:0:1]:1,http://LOCALHOST:1", true),
        ("http://127.0.0.1:1", "http://127.0.0.1:1,http://127.0.0.1:2", false), ("unix://a", "unix://a", true),
        ("unix://a", "unix://b", false),
    ])
    func comparison(a: String, b: String, areEqual: Bool) throws {
        let a = try ServerURL.list(a)
        let b = try ServerURL.list(b)
        #expect(ServerURL.areEqual(a, b, timeout: .zero) == areEqual)
        #expect(ServerURL.areEqual(b, a, timeout: .zero) == areEqual)
    }

    /// Runs `body` with a server that serves plain HTTP on the given URLs.
    private func with(
        _ urls: [String], security: PipelineSecurity? = nil, _ body: ([SocketAddress]) async throws -> Void
    ) async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let server = try await GRPCServer.make(group: group, dispatcher: { _ in TestDispatcher() })

        do {
            let urls = try urls.map { try ServerURL($0) }
            try await body(try await server.listen(on: urls, name: "test", security: security))
        } catch {
            Issue.record(error)
        }

        await server.shutdown(gracePeriod: .zero)
        try await group.shutdownGracefully()
    }

    private func echo(_ host: String, _ port: Int) async throws {
        let channel = try await RPCChannel.connect(
            to: .tcp(host: host, port: port), on: MultiThreadedEventLoopGroup.singleton)
        #expect(try await channel.unary(RPCPath("/test.T/Echo"), [7]) == [7])
        await channel.close()
    }

    @Test("An empty host, 0.0.0.0 and [::] stand for all IPv4 and IPv6 addresses", arguments: ["", "0.0.0.0", "[::]"])
    func everywhere(host: String) async throws {
        try await with(["http://\(host):0"]) { addresses in
            let port = try #require(addresses.first?.port)
            try await echo("127.0.0.1", port)
            if (try? SocketAddress(ipAddress: "::1", port: 0)).map(Self.canBind) == true { try await echo("::1", port) }
        }
    }

    private static func canBind(_ address: SocketAddress) -> Bool {
        let channel = try? ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton).bind(to: address).wait()
        channel?.close(promise: nil)
        return channel != nil
    }

    @Test("A repeated URL has one socket")
    func twice() async throws {
        let port = try FreePorts.next()
        try await with(["http://127.0.0.1:\(port)", "http://localhost:\(port)", "http://127.0.0.1:\(port)"]) {
            #expect($0.map(\.port) == [port, port, port])
        }
    }

    @Test("A port in use gives the same error as in Go")
    func inUse() async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        let other = try await ServerBootstrap(group: group).bind(host: "127.0.0.1", port: 0).get()
        let port = try #require(other.localAddress?.port)
        let server = try await GRPCServer.make(group: group, dispatcher: { _ in TestDispatcher() })

        let reason = "listen tcp 127.0.0.1:\(port): bind: address already in use"
        await #expect(throws: ListenError(description: reason)) {
            try await server.listen(on: [try ServerURL("http://localhost:\(port)")], name: "test", security: nil)
        }

        await server.shutdown(gracePeriod: .zero)
        try await other.close()
    }

    @Test("The second address of a name is tried if the first one refuses the connection")
    func secondAddress() async throws {
        // Both addresses belong to this machine, and the server listens on one of them.
        try await with(["http://127.0.0.1:0"]) { addresses in
            let port = try #require(addresses.first?.port)
            let loop = MultiThreadedEventLoopGroup.singleton.next()
            let addresses = try ["::1", "127.0.0.1"].map { try SocketAddress(ipAddress: $0, port: port) }

            let made = try await OutgoingChannel.connect(ClientBootstrap(group: loop), to: addresses, on: loop) { _ in }
            #expect(made.remoteAddress?.ipAddress == "127.0.0.1")
            try await made.close()
        }
    }

    @Test("A cancelled connection ends at once")
    func cancelled() async throws {
        // The other side accepts the connection but never sends HTTP/2. A host name would take the same path.
        let silent = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .bind(host: "127.0.0.1", port: 0).get()
        let port = try #require(silent.localAddress?.port)
        let security = PipelineSecurity(install: { _ in }, inspect: { _ in nil })

        let task = Task {
            try await RPCChannel.connect(
                to: .tcp(host: "localhost", port: port), on: MultiThreadedEventLoopGroup.singleton, security: security)
        }
        task.cancel()

        await #expect(throws: RPCStatus.self) { try await task.value }
        try await silent.close()
    }
}
