import Glibc
import MartletDiagnosis
import MartletIOInterfaces
import MartletReports
import MartletTransportSecurity

/// The certificate with which `doctor` itself connects. It is checked even if no member responds.
struct OwnCertificate {
    private let report: ClientCertificateReport
    private let directory: String
    private let hasOwnAuthority: Bool

    init?(_ global: any ClientOptions) {
        guard !global.cert.isEmpty, let own = try? PeerCertificate(file: global.cert),
            let end = try? PeerCertificate.ends(inFile: global.cert).min()
        else { return nil }
        report = ClientCertificateReport(name: own.commonName, address: "", endTime: Int(end))
        directory = parentDirectory(of: global.cert)
        hasOwnAuthority = (try? PeerCertificate(file: global.cacert))?.commonName == "Martlet CA"
    }

    func check(_ examination: inout Examination) {
        examination.checkClientCertificate(
            report, of: "this client (--cert)", directory: directory, hasOwnAuthority: hasOwnAuthority,
            now: Double(time(nil))
        )
    }

    /// Removes this certificate from the members' reports if it expires soon. `check` reports it instead, and can name
    /// its directory.
    func left(outOf cluster: ClusterReport) -> ClusterReport {
        guard report.expiresSoon(now: Double(time(nil))) else { return cluster }
        var cluster = cluster
        for index in cluster.members.indices {
            cluster.members[index].report?.access.expiringClients.removeAll {
                $0.name == report.name && $0.endTime == report.endTime
            }
        }
        return cluster
    }
}
