import MartletBackups
import MartletTransport
import Testing

@testable import MartletServer

/// Tests command lines with which Martlet 0.1.0 starts, and that no setting's secret is shown.
@Suite struct EarlierCommandLineTests {
    @Test("A boolean takes its value after a space")
    func booleans() throws {
        let configuration = try FlagTests.parse([
            "--enable-v2", "false", "--enable-grpc-gateway", "no", "--socket-reuse-port", "false", "-v", "2",
            "--experimental-initial-corrupt-check", "true", "--pre-vote", "false", "--debug", "--name", "a",
        ])

        #expect(!configuration.servesJSON)
        #expect(!configuration.reusesPort)
        #expect(!configuration.preVote)
        #expect(configuration.featureGates[.initialCorruptCheck])
        #expect(configuration.name == "a")
    }

    @Test(
        "A flag without a value does not swallow the next flag", arguments: ["--max-wals", "--cors", "--bcrypt-cost"])
    func missingValue(flag: String) throws {
        #expect(try FlagTests.parse([flag, "--trusted-ca-file=/ca"]).trustedCAFile == "/ca")
        #expect(FlagTests.refusal([flag]) == "accepted")
    }

    @Test(
        "A flag that cannot have an effect says so",
        arguments: [
            "--v2-deprecation=not-yet", "--compaction-batch-limit=-1", "--experimental-compaction-batch-limit=x",
            "--compaction-sleep-interval=5", "--auth-token-ttl=5m", "--log-rotation-config-json={", "--max-snapshots=5",
            "--socket-reuse-address=false", "--feature-gates=LeaseCheckpointPersist=true", "--backup-keep=3",
            "--peer-cert-allowed-cn=peer", "--client-crl-file=/crl", "--trusted-ca-file=/ca",
        ])
    func withoutEffect(flag: String) throws {
        let configuration = try FlagTests.parse([flag])
        #expect((configuration.notes + configuration.warnings).contains { $0.contains("has no effect") })
        #expect(configuration.compactionStepKeys == 512)
        #expect(configuration.authTokenSeconds == 300)
    }

    @Test("URLs may end in a slash or a comma, and lack a host")
    func urls() throws {
        let configuration = try FlagTests.parse([
            "--listen-client-urls=http://:1/,unix:///run/a/,", "--advertise-client-urls=http://:1",
            "--initial-advertise-peer-urls=http://:2/", "--initial-cluster=default=http://:2/,",
        ])

        try configuration.validateFirstStart()
        #expect(configuration.listenClientURLs.map(\.description) == ["http://:1", "unix:///run/a/"])
        #expect(configuration.advertiseClientURLs.map(\.description) == ["http://0.0.0.0:1"])
        #expect(configuration.notes.count == 2)
        #expect(configuration.notes.allSatisfy { $0.contains("without a host") })

        #expect(FlagTests.refusal(["--listen-peer-urls=http://a:1/b"]).contains("must not contain a path"))
    }

    @Test(
        "No error and no log field quotes a secret",
        arguments: [
            ["--auth-token=SECRET"], ["--auth-token=jwt,sign-method=HS256,priv-key=SECRET=="],
            ["--auth-token=jwt,sign-method=HS256,priv-key=SECRET"], ["--discovery-password", "my", "SECRET"],
            ["--discovery-password SECRET"], ["--discovery=https://example.com/SECRET"],
            ["--discovery-proxy=http://ann:SECRET@a:1"], ["--listen-peer-urls=http://ann:SECRET,x@a:1"],
            ["--initial-cluster=default=http://ann:SECRET@a:1"], ["--distributed-tracing-address=ann:SECRET@a:1"],
            ["--discovery-token=t", "--discovery-endpoints=ann:SECRET@a:1"],
            ["--backup-s3-endpoint=https://ann:SECRET@a"],
            ["--auth-token=jwt,sign-method=RS256,priv-key=-----BEGIN PRIVATE KEY-----\nSECRET"],
        ])
    func secrets(arguments: [String]) {
        var shown = ""
        do {
            let configuration = try FlagTests.parse(arguments)
            shown = "\(configuration.notes) \(configuration.startFields) \(configuration.backup.location.s3Endpoint)"
            try configuration.validateFirstStart()
            _ = try TokenKind(configuration.authToken)
        } catch {
            shown += "\(error)"
        }

        #expect(!shown.isEmpty, "\(shown)")
        #expect(!shown.contains("SECRET"), "\(shown)")
    }
}
