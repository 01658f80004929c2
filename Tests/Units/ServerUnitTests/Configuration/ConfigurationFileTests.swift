import Glibc
import Testing

@testable import MartletServer

/// Tests the YAML or JSON file that replaces the flags.
@Suite struct ConfigurationFileTests {
    private static func read(_ text: String) throws -> ServerConfiguration { try read(bytes: Array(text.utf8)) }

    private static func read(bytes: [UInt8]) throws -> ServerConfiguration {
        var template = Array("/tmp/martlet-configuration-XXXXXX".utf8CString)
        let descriptor = mkstemp(&template)
        #expect(descriptor >= 0)
        let path = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
        defer {
            close(descriptor)
            unlink(path)
        }
        #expect(write(descriptor, bytes, bytes.count) == bytes.count)

        let command = try ServerCommand(
            arguments: ["--config-file", path], environment: [:], readFile: ConfigurationFile.read)
        guard case .run(let configuration) = command else { throw ConfigurationError("not a run") }
        return configuration
    }

    private static func refusal(_ text: String) -> String {
        do {
            _ = try read(text)
            return "accepted"
        } catch {
            return "\(error)"
        }
    }

    @Test("--join and its variable count beside a file", arguments: [false, true])
    func join(isVariable: Bool) {
        let error = #expect(throws: ConfigurationError.self) {
            try ServerCommand(
                arguments: ["--config-file", "file"] + (isVariable ? [] : ["--join", "mistyped"]),
                environment: isVariable ? ["ETCD_JOIN": "mistyped"] : [:], readFile: { _ in [("name", "second")] })
        }

        #expect(error?.description.contains("not a join token") == true)
    }

    @Test("Flags are keys, TLS is nested, durations are text or nanoseconds, null is the default")
    func values() throws {
        let configuration = try Self.read(
            """
            name: 'infra'
            data-dir: /d
            listen-client-urls: https://127.0.0.1:2379,https://[::1]:2379
            advertise-client-urls: https://127.0.0.1:2379
            snapshot-count: 100
            quota-backend-bytes: 0
            pre-vote: false
            wal-dir:
            discovery: null
            cors:
            max-txn-ops: 64
            grpc-keepalive-interval: 7000000000
            watch-progress-notify-interval: 5s
            log-outputs: [stdout, /var/log/m.log]
            auto-compaction-retention: '1'
            client-transport-security:
              cert-file: /c
              key-file: /k
              client-cert-auth: true
              trusted-ca-file: /ca
            peer-transport-security:
              cert-file: /pc
              key-file: /pk
              allowed-cn: [a, b]
              auto-tls: false
            """)

        #expect(configuration.name == "infra")
        #expect(configuration.listenClientURLs.map { "\($0)" } == ["https://127.0.0.1:2379", "https://[::1]:2379"])
        #expect(configuration.preVote == false)
        #expect(configuration.maxTxnOperations == 64)
        #expect(configuration.keepaliveIntervalSeconds == 7)
        #expect(configuration.watchProgressNotifySeconds == 5)
        #expect(configuration.logOutputs == [.standardOutput, .file("/var/log/m.log")])
        #expect(configuration.certificateFile == "/c")
        #expect(configuration.keyFile == "/k")
        #expect(configuration.clientCertificateAuth)
        #expect(configuration.trustedCAFile == "/ca")
        #expect(configuration.peerTLS.certificateFile == "/pc")
        #expect(configuration.peerTLS.keyFile == "/pk")
        #expect(configuration.peerTLS.allowedCommonNames == ["a", "b"])

        let json = try Self.read(#"{"name": "j", "max-request-bytes": 1000, "client-transport-security": null}"#)
        #expect(json.name == "j")
        #expect(json.maxRequestBytes == 1000)

        #expect(try Self.read("").name == "default")
    }

    @Test(
        "An error in the file is reported in one line",
        arguments: [
            ("name: [", "did not find expected node content"), ("- name", "not a mapping of flags"),
            ("max-txn-ops: many", "max-txn-ops: must be a whole number"),
            ("client-transport-security: foo", "client-transport-security: not a mapping of settings"),
            ("peer-transport-security: [a]", "peer-transport-security: not a mapping of settings"),
            ("proxy: 'on'", "there is no proxy"), ("name: {a: b}", "name: not a single value"),
            ("name: \"\\q\"", "line 1: found unknown escape character"),
            ("max-txn-ops: 1.5", "must be a whole number"),
            (
                "client-transport-security:\n  client-cert-aut: true",
                "line 2: client-transport-security.client-cert-aut"
            ),
            ("peer-transport-security: {<<: {crl: a}}", "peer-transport-security.crl: no such setting"),
            ("discovery-config: {client: {secure: {server-name: a}}}", "server-name: no such setting"),
            ("client_transport_security: {client-cert-auth: true}", "did you mean client-transport-security?"),
            ("peer-transport-security: {allowed-cn: [{a: b}]}", "not a list of values"),
            ("peer-transport-security: {allowed-cn: ['']}", "only empty names"),
            ("peer-transport-security: {allowed-cn: [a]}\npeer-transport-security:", "would lose peer-cert-allowed-cn"),
        ])
    func wrong(text: String, reason: String) {
        let refusal = Self.refusal(text)
        #expect(refusal != "accepted", "\(refusal)")
        #expect(refusal.contains(reason), "\(refusal)")
        #expect(!refusal.contains("\n"), "\(refusal)")
    }

    /// The keys and values of the sample file of etcd 3.5.
    @Test("etcd's sample file loads")
    func sample() throws {
        let files = ["client-", "peer-"].map { prefix in
            "\(prefix)transport-security:\n"
                + ["cert-file", "key-file", "trusted-ca-file"].map { "  \($0):\n" }.joined()
                + "  client-cert-auth: false\n  auto-tls: false\n"
        }
        let null = ["data-dir", "wal-dir", "cors", "discovery", "discovery-proxy", "discovery-srv", "initial-cluster"]
        let configuration = try Self.read(
            files.joined() + null.map { "\($0):\n" }.joined() + """
                name: 'default'
                snapshot-count: 10000
                heartbeat-interval: 100
                election-timeout: 1000
                quota-backend-bytes: 0
                listen-peer-urls: http://localhost:2380
                listen-client-urls: http://localhost:2379
                max-snapshots: 5
                max-wals: 5
                initial-advertise-peer-urls: http://localhost:2380
                advertise-client-urls: http://localhost:2379
                discovery-fallback: 'proxy'
                initial-cluster-token: 'etcd-cluster'
                initial-cluster-state: 'new'
                strict-reconfig-check: false
                enable-v2: true
                enable-pprof: true
                debug: false
                proxy: 'off'
                proxy-failure-wait: 5000
                proxy-refresh-interval: 30000
                proxy-dial-timeout: 1000
                proxy-write-timeout: 5000
                proxy-read-timeout: 0
                self-signed-cert-validity: 1
                log-level: debug
                logger: zap
                log-outputs: [stderr]
                force-new-cluster: false
                auto-compaction-mode: periodic
                auto-compaction-retention: "1"
                cipher-suites: [
                  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
                  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
                ]
                tls-min-version: 'TLS1.2'
                tls-max-version: 'TLS1.3'
                """)

        try configuration.validateFirstStart()
        #expect(configuration.cipherSuites.count == 2)
        #expect(configuration.logOutputs == [.standardError])
        #expect(configuration.notes.count == 11, "\(configuration.notes)")
    }

    @Test("Socket options are a mapping, keys have any case, and unknown ones are a warning")
    func otherKeys() throws {
        let configuration = try Self.read(
            """
            Name: a
            socket-options: {reuse-port: true, reuse-address: true}
            listen-client-urls: http://localhost:1
            max-txn-ops: "64"
            grpc-keepalive-timeout: 20s
            client-transport-security: {allowed-cn: [x], skip-client-san-verification: true}
            socket: {reuse: true}
            no-such-flag: {a: [b]}
            experimental-enable-v2v3:
            """)

        #expect(configuration.name == "a")
        #expect(configuration.reusesPort)
        #expect(configuration.maxTxnOperations == 64)
        #expect(configuration.clientAllowedCommonNames == ["x"])

        let keys = ["socket", "no-such-flag"]
        #expect(configuration.notes.count == keys.count)
        for key in keys { #expect(configuration.notes.contains { $0.hasSuffix("\(key): unrecognized key, ignored") }) }

        let former = try Self.read("SocketOpts: x\nsocket-options: {ReusePort: true}")
        #expect(former.reusesPort)
        #expect(former.notes.count == 1)

        #expect(Self.refusal("discovery-config: {token: abc}").contains("--discovery-endpoints must be set"))
        let discovery = try Self.read(
            "discovery-config: {token: t, client: {endpoints: [a, b], dial-timeout: 3000000000, auth: {username: u}}}"
        ).discovery
        #expect(discovery.endpoints == ["a", "b"])
        #expect(discovery.dialSeconds == 3)
        #expect(discovery.user == "u")
    }

    @Test("Merge keys, scalars and encodings are read as by etcd")
    func yaml() throws {
        let text = """
            base: &base {name: no, max-txn-ops: 010}
            <<: *base
            peer-transport-security: &tls {trusted-ca-file: /ca, client-cert-auth: on, cert-file: /p, key-file: /k}
            client-transport-security: {<<: *tls, cert-file: /c}
            pre-vote: no
            quota-backend-bytes: 8.589934592e+09
            max-request-bytes: 2_000_000
            grpc-keepalive-timeout: 3e9
            """
        let utf16: [UInt8] = ("\u{FEFF}" + text).utf16.flatMap { [UInt8($0 & 255), UInt8($0 >> 8)] }

        for bytes in [Array(text.utf8), utf16] {
            let configuration = try Self.read(bytes: bytes)
            #expect(configuration.clientCertificateAuth)
            #expect(configuration.trustedCAFile == "/ca")
            #expect(configuration.certificateFile == "/c")
            #expect(configuration.peerTLS.certificateFile == "/p")
            #expect(configuration.name == "no")
            #expect(configuration.maxTxnOperations == 8)
            #expect(!configuration.preVote)
            #expect(configuration.quotaBytes == 8 << 30)
            #expect(configuration.maxRequestBytes == 2_000_000)
            #expect(configuration.keepaliveTimeoutSeconds == 3)
        }
    }

    @Test("A repeated key and a second document are warnings")
    func ignoredParts() throws {
        let configuration = try Self.read("name: a\nname: b\n---\nname: c")
        #expect(configuration.name == "b", "\(configuration.notes)")
        #expect(configuration.notes.count == 2, "\(configuration.notes)")
    }

    @Test("The error for a missing file has its name")
    func missing() {
        let error = #expect(throws: ConfigurationError.self) { try ConfigurationFile.read("/no/such/file") }
        #expect(error?.description == "/no/such/file: No such file or directory")
    }
}
