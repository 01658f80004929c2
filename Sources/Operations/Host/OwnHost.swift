import Glibc
package import MartletHostPlans
import MartletIOInterfaces
import MartletPrimitives
package import MartletTransport

/// The service `martlet` on the host on which martletctl runs, as its settings describe it. Nothing is probed: a
/// member that is down is still this host's member.
package struct OwnHost {
    /// The flags with which a command reaches the service.
    package struct Access: Equatable {
        package var endpoint: String
        package var caFile = ""
        package var certificateFile = ""
        package var keyFile = ""
    }

    /// A prefix for every path; empty except in tests.
    package let root: String
    /// The settings that `setup`, `join` or `restore` has saved; nil if none of them has configured this host.
    package let record: HostRecord?

    package init(root: String = "") {
        self.root = root
        record = (try? HostFiles.read(root + HostRecord.path)).map { HostRecord(text: $0) }
    }

    /// Nil on a host without a k3s server, if one of its files cannot be read, and beside a store-only member.
    package var k3s: K3sFacts? {
        guard record?.isStoreOnly != true else { return nil }
        return (try? K3sInspector.facts(root: root)).flatMap { $0.program == nil ? nil : $0 }
    }

    /// The state by which martletctl decides. The member is not asked, so its membership is unknown.
    package var state: HostState { HostInspector.outline(root: root).state }

    package var service: ServiceSettings {
        ServiceSettings(
            "martlet.service", root: root, defaultFiles: ["/etc/martlet/martlet.env", "/etc/default/martlet"])
    }

    /// The location to which the service sends its backups. It is the recorded one, unless its settings were edited.
    package var backupLocation: String {
        let given: String = service.setting("backup-to")
        return given.isEmpty ? record?.backupLocation ?? "" : given
    }

    /// The service's data directory, and that of its log if it has one of its own.
    package var storeDirectories: [String] {
        let service = self.service
        var data: String = service.setting("data-dir")
        if data.isEmpty { data = HostPath.data }
        return [data, service.setting("wal-dir")].filter { !$0.isEmpty }
    }

    /// True before `setup` and after `leave`.
    package var isUnused: Bool {
        let service = self.service
        let host = HostInspector.outline(root: root)
        guard !host.state.isSetUp, host.state.membership == .noMember, !host.isK3sAttached, service.hasUnit else {
            return false
        }
        return service.setting("data-dir").isEmpty && service.setting("config-file").isEmpty
            && !ServiceSettings.isEnabled("martlet.service", root: root) && !serves(host.k3s.endpoints)
    }

    package var recordedAccess: Access? {
        record.map {
            Access(endpoint: $0.endpoint, caFile: $0.caFile, certificateFile: $0.certificateFile, keyFile: $0.keyFile)
        }
    }

    /// The flags that reach a service that was set up by hand; nil if the default endpoint works, or if none is known.
    package var accessBySettings: Access? {
        let service = self.service
        let urls = service.urls("listen-client-urls")
        if urls.contains(where: { $0.scheme == .http && $0.isSameServer(as: .localhost(port: 2379)) }) { return nil }

        let secure = urls.first { $0.scheme == .https }.map { Self.access(to: $0, service) }
        // An endpoint with a certificate is preferred, because the certificate also names a user.
        if let secure, !secure.certificateFile.isEmpty, Glibc.access(root + secure.keyFile, R_OK) == 0 { return secure }

        let plain = urls.first { $0.scheme == .unix } ?? urls.first { $0.scheme == .http }
        return plain.map { Access(endpoint: $0.dialled) } ?? secure
    }

    /// True if one of the endpoints leads to this host's service.
    package func serves(_ endpoints: [String]) -> Bool {
        let urls = endpoints.compactMap { ServerURL(endpoint: $0) }
        func isNamed(_ own: ServerURL) -> Bool { urls.contains(where: own.isSameServer) }

        if let recorded = record.flatMap({ ServerURL(endpoint: $0.endpoint) }), isNamed(recorded) { return true }
        let flags = ["listen-client-urls", "advertise-client-urls", "listen-metrics-urls"]
        return flags.flatMap(service.urls).contains(where: isNamed)
    }

    /// The variables with which the service reaches its bucket.
    package var bucketVariables: [String: String] {
        service.variables.filter { name, _ in
            name.hasPrefix("ETCD_BACKUP_S3_") || name.hasPrefix("AWS_") || ServiceEnvironment.isOfProxy(name)
        }
    }

    /// A cluster with join tokens has the administrator's files in its data directory. `martlet-certificates` puts a
    /// client's files beside the CA's.
    private static func access(to url: ServerURL, _ service: ServiceSettings) -> Access {
        guard !service.setting("cert-file").isEmpty else {
            let data = service.setting("data-dir")
            let directory = (data.isEmpty ? "/var/lib/martlet" : data) + "/pki/"
            return Access(
                endpoint: url.dialled, caFile: directory + "ca.crt", certificateFile: directory + "client.crt",
                keyFile: directory + "client.key")
        }

        // The user's own server certificate may name only the advertised host.
        let advertised = service.urls("advertise-client-urls").first { $0.scheme == .https } ?? url
        let authority = service.setting("trusted-ca-file")
        guard !authority.isEmpty else { return Access(endpoint: advertised.dialled) }

        let directory = parentDirectory(of: authority)
        return Access(
            endpoint: advertised.dialled, caFile: authority, certificateFile: directory + "/client.crt",
            keyFile: directory + "/client.key")
    }
}

extension ServiceSettings {
    /// The value of one of the server's flags; empty if it is not set.
    fileprivate func setting(_ flag: String) -> String {
        let variable = "ETCD_" + flag.uppercased().split(separator: "-").joined(separator: "_")
        return values(of: "--" + flag).last ?? variables[variable] ?? ""
    }

    fileprivate func urls(_ flag: String) -> [ServerURL] { (try? ServerURL.list(setting(flag))) ?? [] }
}

extension ServerURL {
    /// Returns whether both URLs have the same address, or the same port on loopback.
    package func isSameServer(as other: ServerURL) -> Bool {
        guard case .tcp(_, let port) = address, case .tcp(_, let otherPort) = other.address else {
            return address == other.address
        }
        if address == other.address { return true }
        return port == otherPort && isLoopback && other.isLoopback
    }

    /// The URL at which a program on the same machine reaches this listener.
    fileprivate var dialled: String {
        guard case .tcp(let host, let port) = address, ["", "0.0.0.0", "::"].contains(host) else { return description }
        return "\(scheme)://localhost:\(port)"
    }
}
