import MartletDiagnosis
import MartletIOInterfaces
import MartletMemberCore
import MartletSystemIO
import MartletTransportSecurity
import NIOCore
import Synchronization

/// The expiry times of the member's certificates, and the free space of its disks. The maintenance thread reads them,
/// because an event loop must not wait for a disk. Any thread.
final class HostFiles: Sendable {
    private static let ageMax = TimeAmount.seconds(2)
    /// The time that a report waits for the maintenance thread. After that, the report uses the old figures.
    private static let readTimeout = TimeAmount.milliseconds(300)

    private struct State {
        var certificates: [CertificateReport] = []
        var freeBytes: Int?
        /// The earliest time of the next read. It is the distant future while a read is queued or running.
        var nextRead = NIODeadline.distantPast
    }

    private let certificates: [(flag: String, path: String)]
    private let directories: [String]
    private let maintenance: Mailbox<MaintenanceJob>
    private let state = Mutex(State())

    init(_ configuration: ServerConfiguration, maintenance: Mailbox<MaintenanceJob>) {
        let peer = configuration.peerTLS
        let directory = configuration.effectiveDataDirectory

        var files = [
            ("cert-file", configuration.certificateFile), ("trusted-ca-file", configuration.trustedCAFile),
            ("peer-cert-file", peer.certificateFile), ("peer-client-cert-file", peer.clientCertificateFile),
            ("peer-trusted-ca-file", peer.trustedCAFile),
        ]
        if configuration.autoTLS, configuration.certificateFile.isEmpty {
            files.append(("auto-tls", directory + "/fixtures/client/cert.pem"))
        }
        if peer.isAutomatic, peer.certificateFile.isEmpty {
            files.append(("peer-auto-tls", directory + "/fixtures/peer/cert.pem"))
        }
        certificates = files.filter { !$0.1.isEmpty }

        directories = [
            configuration.layout.snap, configuration.walDirectory.nonEmpty ?? configuration.layout.defaultLog,
        ]
        self.maintenance = maintenance
    }

    var latest: ([CertificateReport], freeBytes: Int?) { state.withLock { ($0.certificates, $0.freeBytes) } }

    /// Reads the files again if the figures are old.
    func refresh(on loop: any EventLoop) -> EventLoopFuture<Void> {
        let isDue = state.withLock { state in
            guard state.nextRead < .now() else { return false }
            state.nextRead = .distantFuture
            return true
        }
        guard isDue else { return loop.makeSucceededVoidFuture() }

        let done = loop.makePromise(of: Void.self)
        loop.scheduleTask(in: Self.readTimeout) {}.futureResult.whenComplete { _ in done.succeed() }

        let job = MaintenanceJob { [self] _ in
            read()
            done.succeed()
        }
        if !maintenance.push(job) { state.withLock { $0.nextRead = .distantPast } }
        return done.futureResult
    }

    private func read() {
        var new = State(nextRead: .now() + Self.ageMax)
        for (flag, path) in certificates {
            let ends = (try? PeerCertificate.ends(inFile: path)) ?? []
            // A chain expires with its earliest certificate. A CA file expires with its latest, because it may keep an
            // old CA beside the new one.
            guard let end = flag.hasSuffix("ca-file") ? ends.max() : ends.min() else { continue }
            new.certificates.append(CertificateReport(flag: flag, endTime: Int(max(0, end))))
        }

        new.freeBytes = directories.compactMap { try? Int(clamping: SystemFileSystem().freeBytes($0)) }.min()
        state.withLock { $0 = new }
    }
}
