import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// Tests which client certificates a server accepts. Each case must have the same result as with a real etcd, which
    /// verifies like Go.
    @Suite("client certificates") struct ClientCertificates {
        private struct Row: Sendable {
            let name: String
            /// The authority that signs the client's certificate.
            var signer = "ca"
            var subject = "/CN=client"
            var extensions = "extendedKeyUsage=clientAuth"
            var key = ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
            var days = 2
            /// Further certificates that the client sends.
            var chain: [String] = []
            let isAccepted: Bool
        }

        /// Without key identifiers, an issuer can be found only by its name and signature.
        private static let noKeyIDs = "authorityKeyIdentifier=none\nsubjectKeyIdentifier=none\n"

        private static let rows = [
            Row(name: "plain", isAccepted: true),
            Row(
                name: "subject of its CA, no key identifier", subject: "/CN=ca", extensions: noKeyIDs,
                isAccepted: true),
            Row(
                name: "the same, of a stranger", signer: "stranger", subject: "/CN=ca", extensions: noKeyIDs,
                isAccepted: false),
            Row(name: "self-signed", signer: "", subject: "/CN=ca", isAccepted: false),
            Row(name: "old CA of a renewed one", signer: "old", extensions: noKeyIDs, isAccepted: true),
            Row(name: "new CA of a renewed one", signer: "new", extensions: noKeyIDs, isAccepted: true),
            Row(name: "CA that is there twice, once expired", signer: "twice", isAccepted: true),
            Row(name: "expired CA", signer: "expired", isAccepted: false),
            Row(name: "intermediate sent", signer: "middle", chain: ["middle"], isAccepted: true),
            Row(name: "intermediate missing", signer: "middle", isAccepted: false),
            Row(
                name: "renewed CA, signed by the old one of the same name", signer: "renewal",
                extensions: "authorityKeyIdentifier=keyid", chain: ["renewal"], isAccepted: true),
            Row(name: "signed by no CA", signer: "leaf", chain: ["leaf"], isAccepted: false),
            Row(name: "Ed25519", key: ["ed25519"], isAccepted: true),
            Row(name: "RSA", key: ["rsa:2048"], isAccepted: true),
            Row(name: "address only", extensions: "subjectAltName=IP:10.0.0.1", isAccepted: true),
            Row(name: "for servers only", extensions: "extendedKeyUsage=serverAuth", isAccepted: false),
            Row(name: "key not for signatures", extensions: "keyUsage=keyEncipherment", isAccepted: true),
            Row(name: "any extended usage", extensions: "extendedKeyUsage=anyExtendedKeyUsage", isAccepted: true),
            Row(name: "Netscape's type for servers", extensions: "nsCertType=server", isAccepted: true),
            Row(name: "unknown usage only", extensions: "extendedKeyUsage=1.2.3.4", isAccepted: false),
            Row(name: "CA for any usage", signer: "any", chain: ["any"], isAccepted: true),
            Row(name: "CA for servers only", signer: "servers", chain: ["servers"], isAccepted: false),
            Row(name: "CA for one domain", signer: "domain", subject: "/CN=a.b", chain: ["domain"], isAccepted: true),
            Row(name: "expired", days: -1, isAccepted: false),
        ]

        @Test("certificates are accepted and refused as by etcd")
        func table() async throws {
            let files = try await ClientCertificateFiles()
            defer { files.folder.remove() }
            try await forEach(Array(Self.rows.enumerated()), atOnce: 2) { index, row in
                try await files.issue(
                    "row\(index)", signer: row.signer, subject: row.subject, extensions: row.extensions, key: row.key,
                    days: row.days)
                try files.write("row\(index).pem", of: ["row\(index)"] + row.chain)
            }

            let flags = [
                "--cert-file", files.path("server.crt"), "--key-file", files.path("server.key"), "--client-cert-auth",
                "--trusted-ca-file", files.path("trusted.pem"),
            ]
            let servers = try [TestServer(.martlet, flags, scheme: "https"), TestServer(.etcd, flags, scheme: "https")]
            for server in servers { try await server.start() }

            for (index, row) in Self.rows.enumerated() {
                for server in servers {
                    let result = try await Shell.run([
                        "curl", "-sk", "--cert", files.path("row\(index).pem"), "--key", files.path("row\(index).key"),
                        server.endpoint + "/version",
                    ])
                    let isAccepted = result.output.contains("etcdserver")
                    #expect(isAccepted == row.isAccepted, "\(server.kind): \(row.name)")
                }
            }

            for server in servers { await server.discard() }
        }
    }
}

/// Several kinds of authorities, most of which the server trusts, and certificates that they have signed.
private struct ClientCertificateFiles: Sendable {
    let folder: TestDirectory
    private static let authority = "basicConstraints=critical,CA:TRUE\n"

    func path(_ name: String) -> String { folder.path(name) }

    init() async throws {
        folder = try TestDirectory("certificates")
        let bare = Self.authority + "subjectKeyIdentifier=none\nauthorityKeyIdentifier=none\n"
        for (name, subject, extensions) in [
            ("ca", "ca", bare), ("stranger", "ca", bare), ("old", "renewed", bare), ("new", "renewed", bare),
            ("twice", "twice", Self.authority), ("expired", "expired", Self.authority),
            ("root", "root", Self.authority + "subjectKeyIdentifier=hash\n"),
        ] {
            let days = name == "expired" ? -1 : 2
            try await issue(name, signer: "", subject: "/CN=\(subject)", extensions: extensions, days: days)
        }

        // This certificate has the same key and name as another one, but it has expired.
        try await sign("twice-old", key: "twice", signer: "", extensions: Self.authority, days: -1)

        try await issue("middle", signer: "ca", subject: "/CN=middle", extensions: Self.authority)
        try await issue(
            "renewal", signer: "root", subject: "/CN=root",
            extensions: Self.authority + "subjectKeyIdentifier=hash\nauthorityKeyIdentifier=none\n")
        for (name, usage) in [("any", "anyExtendedKeyUsage"), ("servers", "serverAuth")] {
            let extensions = Self.authority + "extendedKeyUsage=\(usage)"
            try await issue(name, signer: "ca", subject: "/CN=\(name)", extensions: extensions)
        }
        try await issue(
            "domain", signer: "ca", subject: "/CN=domain",
            extensions: Self.authority + "nameConstraints=critical,permitted;DNS:example.com")

        try await issue("leaf", signer: "ca", subject: "/CN=leaf", extensions: "basicConstraints=CA:FALSE")
        try await issue("server", signer: "ca", subject: "/CN=server", extensions: "subjectAltName=IP:127.0.0.1")
        try write("trusted.pem", of: ["new", "old", "ca", "twice-old", "twice", "expired", "root"])
    }

    /// Creates NAME.crt and NAME.key. With an empty `signer` the certificate is self-signed.
    func issue(
        _ name: String, signer: String, subject: String, extensions: String,
        key: [String] = ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"], days: Int = 2
    ) async throws {
        try await openssl(
            ["req", "-newkey"] + key + [
                "-nodes", "-keyout", path(name + ".key"), "-out", path(name + ".csr"), "-subj", subject,
            ])
        try await sign(name, key: name, signer: signer, extensions: extensions, days: days)
    }

    private func sign(_ name: String, key: String, signer: String, extensions: String, days: Int) async throws {
        try extensions.write(toFile: path(name + ".ext"), atomically: true, encoding: .utf8)
        let by =
            signer.isEmpty
            ? ["-signkey", path(key + ".key")] : ["-CA", path(signer + ".crt"), "-CAkey", path(signer + ".key")]
        try await openssl(
            ["x509", "-req", "-in", path(key + ".csr"), "-extfile", path(name + ".ext")] + by + [
                "-set_serial", String(UInt32.random(in: 1...UInt32.max)), "-days", String(days), "-out",
                path(name + ".crt"),
            ])
    }

    /// Writes several certificates into one file.
    func write(_ name: String, of certificates: [String]) throws {
        let text = certificates.map { Shell.read(path($0 + ".crt")) }.joined()
        try text.write(toFile: path(name), atomically: true, encoding: .utf8)
    }

    private func openssl(_ arguments: [String]) async throws {
        let result = try await Shell.run(["openssl"] + arguments)
        guard result.exitStatus == 0 else { throw TestFailure("openssl \(arguments[0]): \(result.errors)") }
    }
}
