import Testing

@testable import MartletDoctor
@testable import MartletHost

/// The address at which others reach this host, and the proxy through which it reaches them.
@Suite struct NetworkTests {
    @Test func temporaryAndDeprecatedAddressesAreShortLived() {
        let table = """
            fd000000000000000000000000000010 02 40 00 80     eth0
            fd0000000000000000ab00000000cdef 02 40 00 01     eth0
            fd010000000000000000000000000010 02 40 00 20     eth0
            fd020000000000000000000000000010 02 40 00 00     eth0
            """

        #expect(HostNetwork.shortLivedAddresses(in: table) == ["fd00::ab:0:0:cdef", "fd01::10"])
    }

    @Test(arguments: [
        ("ntfy.example", true), ("lab.example", false), ("NAS.lab.example", false), ("otherlab.example", true),
        ("172.31.0.1", false), ("172.32.0.1", true), ("[fd00::1]", false), ("[2001:db8::1]", true),
        ("192.0.2.1", false), ("192.0.2.10", true), ("localhost", false), ("127.0.0.2", false),
    ])
    func exceptionsGetNoProxy(host: String, usesProxy: Bool) throws {
        let environment = ["HTTPS_PROXY": "proxy:3128", "no_proxy": ".lab.example, 172.16.0.0/12,fd00::/8,192.0.2.1"]
        let url = try #require(WebURL("https://\(host)/topic"))

        let hasProxy = try url.proxy(in: [[:], environment]) != nil
        #expect(hasProxy == usesProxy)
    }

    @Test(arguments: ["socks5://me:secret@proxy:1080", "https://me:secret@proxy"])
    func anotherKindOfProxyIsRefusedWithoutItsPassword(proxy: String) throws {
        let url = try #require(WebURL("http://ntfy.example"))

        let error = try #require(throws: (any Error).self) { _ = try url.proxy(in: [["http_proxy": proxy]]) }
        #expect("\(error)" == "HTTP_PROXY must have the form http://HOST:PORT")
    }
}
