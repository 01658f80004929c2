import MartletDiagnosis
import NIOCore
import Testing

@testable import MartletServer

/// Tests how the server remembers when its clients' certificates expire.
struct ClientCertificatesTests {
    private let start = NIODeadline.uptimeNanoseconds(1)
    private let api = ClientCertificates.Client(name: "api", address: "10.0.0.1")

    @Test("a client is remembered while it is connected, and for a time after that")
    func memory() {
        let certificates = ClientCertificates()
        certificates.opened(api, end: 100, now: start)
        let later = start + .hours(100)
        #expect(certificates.current(now: later).map(\.endTime) == [100])

        certificates.closed(api, now: later)
        #expect(certificates.current(now: later + .hours(1)).count == 1)
        #expect(certificates.current(now: later + ClientCertificates.memory).isEmpty)
    }

    @Test("a renewal on one host does not hide the copy on another")
    func renewal() {
        let certificates = ClientCertificates()
        certificates.opened(api, end: 100, now: start)
        certificates.opened(.init(name: "api", address: "10.0.0.2"), end: 100, now: start)

        certificates.opened(api, end: 200, now: start)

        #expect(
            certificates.current(now: start).map { "\($0.address) \($0.endTime)" } == ["10.0.0.2 100", "10.0.0.1 200"])
    }

    @Test("many clients do not displace the one that ends first, and no name breaks the page")
    func limit() {
        let certificates = ClientCertificates()
        certificates.opened(.init(name: "a\"\n\\", address: ""), end: 100)
        for number in 0..<300 { certificates.opened(.init(name: "\(number)", address: ""), end: 200) }
        #expect(certificates.current().count == ClientCertificates.clientsMax)

        var page = MetricsPage()
        certificates.add(to: &page)
        #expect(page.text.contains(#"_seconds{name="a\"\n\\"} 100"#))
    }
}
