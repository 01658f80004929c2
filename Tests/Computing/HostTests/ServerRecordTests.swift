import MartletBackups
import MartletDiagnosis
import MartletHostPlans
import MartletPrimitives
import Testing

@testable import MartletDoctor
@testable import MartletHost
@testable import MartletRestore

/// The saved server settings: what they take from a host, who can create them, and what they say of the Secrets.
@Suite struct ServerRecordTests {
    private let root = FakeRoot()

    private func record() throws -> ServerRecord {
        try ServerInspector.record(of: try HostInspector.files(root: root.path), after: nil, root: root.path)
    }

    private static func key(_ byte: UInt8) throws -> RecoveryFile.Key {
        let identity = AgeIdentity(bytes: Array(repeating: byte, count: 32))
        return RecoveryFile.Key(secret: identity.text, recipient: try identity.recipientText())
    }

    @Test func itHasTheSettingsAndTheFilesThatTheyName() throws {
        let manifests = HostLayout().manifests
        try root.install(k3sFlags: "--token secret --service-cidr=10.96.0.0/16 --kubelet-arg config=/etc/kubelet.yaml")
        try root.write(HostFile.k3sTLS.rawValue, HostFile.k3sTLS.fixedText)
        try root.write(
            HostPath.k3sSettings,
            "kube-apiserver-arg: [admission-control-config-file=/etc/psa.yaml, audit-log-path=/audit.log]\nhook: /hook\n"
        )

        try root.write("/etc/psa.yaml", "plugins: [{path: /etc/inner.yaml}]")
        try root.write(HostPath.k3sRegistries, "configs: {lab: {tls: {ca_file: \"/etc/lab.crt\"}}}")
        try root.write("/hook", "#!/bin/sh\n")
        try root.write(manifests + "/huge.yaml", String(repeating: "x", count: ServerRecord.filesBytesMax))
        for path in ["/etc/inner.yaml", "/etc/lab.crt", "/etc/kubelet.yaml", "/audit.log"] { try root.write(path, "x") }
        for name in ["coredns.yaml", "metrics-server/a.yaml", "traefik.yaml.skip", "own/app.yaml"] {
            try root.write("\(manifests)/\(name)", "x")
        }

        let record = try record()
        #expect(
            record.files.map { "\($0.role) \($0.path)" } == [
                "policy /etc/psa.yaml", "policy /etc/inner.yaml", "registry " + HostPath.k3sRegistries,
                "registry /etc/lab.crt", "manifest traefik.yaml.skip", "machine /etc/kubelet.yaml",
                "manifest own/app.yaml",
            ])
        #expect(record.leftOut == ["/hook", manifests + "/huge.yaml"])
        #expect(record.tokens == ["secret"])
        #expect(record.settings.keys.sorted() == ["hook", "kube-apiserver-arg", "kubelet-arg", "service-cidr"])
        #expect(try self.record() == record)

        var check = ServerCheck(host: try HostInspector.files(root: root.path), records: [record])
        #expect(check.findings.map(\.rule) == ["server-record-incomplete"])

        var other = record
        other.name = "another"
        other.settings["node-ip"] = ["10.0.0.9"]
        check.records = [other]
        #expect(check.findings.isEmpty)

        check.records[0].settings["service-cidr"] = nil
        check.hasSavedToken = false
        #expect(check.findings.map(\.severity) == [.critical, .warning])
        #expect(check.findings.last?.problem.contains("10.96.0.0/16 here, and 10.43.0.0/16 on another") == true)
    }

    @Test func theDoctorNamesTheValueThatTheInstallerHasDropped() throws {
        try root.install(k3sFlags: "--secrets-encryption --cluster-cidr 10.244.0.0/16")
        try root.write(HostFile.k3sTLS.rawValue, HostFile.k3sTLS.fixedText)
        let saved = try record()
        func findings(_ flags: String) throws -> [Finding] {
            try root.install(k3sFlags: flags)
            return ServerCheck(host: try HostInspector.files(root: root.path), records: [saved]).findings
        }

        #expect(try findings("--secrets-encryption --cluster-cidr 10.244.0.0/16 --disable traefik").isEmpty)
        #expect(try findings("--cluster-cidr 10.244.0.0/16").map(\.severity) == [.critical])

        let network = try #require(try findings("--secrets-encryption").first)
        #expect(network.severity == .warning)
        #expect(network.problem.contains("cluster-cidr was 10.244.0.0/16"))
    }

    @Test(arguments: [
        ("v1.36.1+k3s1", []), ("", []), ("v1.36.2+k3s1", [.note]), ("v1.35.9+k3s1", [.note]),
        ("v1.34.9+k3s1", [Finding.Severity.warning]),
    ])
    func theDoctorComparesTheVersionsOfK3s(other: String, expected: [Finding.Severity]) {
        var records = [ServerRecord(), ServerRecord()]
        records[0].release = "v1.36.1+k3s1"
        records[1].release = other

        #expect(ServerCheck(host: HostFacts(), records: records).findings.map(\.severity) == expected)
    }

    @Test func aStaleTokenOfTheUserIsNamedByItsPlace() throws {
        try root.install(k3sFlags: "--token old-secret")
        try root.write(HostFile.k3sTLS.rawValue, HostFile.k3sTLS.fixedText)
        var check = ServerCheck(host: try HostInspector.files(root: root.path))
        #expect(check.findings.isEmpty)

        check.isOwnTokenStale = true
        #expect(
            check.findings.map(\.remedy) == ["Update or remove the setting token in the unit k3s.service, and run:"])

        check.hasSavedToken = false
        #expect(check.findings.map(\.rule) == ["recovery-file-stale"])
    }

    @Test func keysFromSeveralFilesAreCombined() throws {
        var secrets = EncryptedSecrets()
        let files = ["new", "unused", "old"].map { name in
            let providers = "[{secretbox: {keys: [{name: \(name), secret: YQ==}]}}, {identity: {}}]"
            return ServerRecord.File(
                .policy, "/" + name, Array("resources: [{resources: [secrets], providers: \(providers)}]".utf8))
        }
        for name in ["new", "old"] { secrets.add(Array("k8s:enc:secretbox:v1:\(name):text".utf8)) }

        let combined = try #require(secrets.keys(among: files).file)
        let text = String(decoding: combined.content ?? [], as: UTF8.self)
        #expect(secrets.keys(among: [combined]).keys == .inFile(path: "/new"))
        #expect(text.contains("{'identity': {}}"))
        #expect(!text.contains("unused"))
    }

    @Test func serversWithOppositeTimersGetTheSameAdvice() throws {
        try root.install(k3sFlags: "--token secret")
        try root.write(HostFile.k3sTLS.rawValue, HostFile.k3sTLS.fixedText)

        for (own, others) in [(Elections.Choice.patient, Elections.Choice.kubernetes), (.kubernetes, .patient)] {
            var saved = HostRecord()
            saved.electionTimers = own
            try root.write(HostFile.record.rawValue, saved.text)
            let host = try HostInspector.files(root: root.path)

            var mine = try record()
            var other = try record()
            mine.name = host.memberName
            other.name = "another"
            mine.elections = host.elections
            other.elections = Elections()
            other.elections.choice = others

            let findings = ServerCheck(host: host, records: [mine, other]).findings
            #expect(findings.map(\.command) == ["martletctl setup --election-timers TIMERS"])
        }
    }

    @Test("a named file is saved whatever its name or place, unless it is k3s' own", arguments: [false, true])
    func namedFiles(encrypts: Bool) throws {
        let server = HostLayout().k3sServer
        try root.install(k3sFlags: "--secrets-encryption=\(encrypts) --token-file \(server)/cred/my-token")
        try root.write(
            HostPath.k3sSettings,
            """
            kube-apiserver-arg:
              - oidc-ca-file=tls/oidc-ca.crt
              - client-ca-file=\(server)/tls/client-ca.crt
              - encryption-provider-config=\(server)/cred/encryption-config.json
              - audit-policy-file=/srv/a/../audit
            """)
        try root.write(
            HostPath.k3sRegistries,
            "# ca_file: /srv/old\ntls:\n  ca_file: /srv/ca.cer\n  cert_file: '/srv/my cert'\n  key_file: my.key\n")
        let inServer = [
            "tls/oidc-ca.crt", "tls/client-ca.crt", "cred/encryption-config.json", "cred/my-token", "tls/x",
        ]
        let others = ["/srv/a/x", "/srv/audit", "/srv/old", "/srv/ca.cer", "/srv/my cert", "/etc/rancher/k3s/my.key"]
        for path in inServer.map({ "\(server)/\($0)" }) + others { try root.write(path, "x") }

        let kept = ["tls/oidc-ca.crt"] + (encrypts ? [] : ["cred/encryption-config.json"])
        let saved = ServerRecord(text: try record().text)
        let ofRegistry = [HostPath.k3sRegistries, "/srv/ca.cer", "/srv/my cert", "/etc/rancher/k3s/my.key"]
        #expect(saved.files.map(\.path) == kept.map { "\(server)/\($0)" } + ["/srv/audit"] + ofRegistry)
        #expect(saved.passedDirectories == ["/srv/a"])
        #expect(saved.leftOut.isEmpty)

        let named = NamedFiles(of: try HostInspector.files(root: root.path), root: root.path)
        #expect(named.inServer == kept + ["cred/my-token"])
    }

    @Test func onlyThePrivateKeyMakesARecordThatCounts() throws {
        var record = ServerRecord()
        record.tokens = ["secret"]
        let own = try Self.key(1)
        let foreign = try Self.key(2)

        let sealed = try ServerRecords.seal(record, at: "a", with: own)
        #expect(ServerRecords.open(sealed, at: "a", with: [foreign, own]) == record)
        #expect(ServerRecords.open(sealed, at: "b", with: [own]) == nil)
        #expect(ServerRecords.open(sealed, at: "a", with: [foreign]) == nil)

        // Anybody can encrypt for the public key.
        let encrypted = try #require(AgeIdentity(text: own.secret)).encrypt(Array(record.text.utf8))
        #expect(ServerRecords.open(sealed.prefix(32) + encrypted, at: "a", with: [own]) == nil)
        #expect(ServerRecords.open([], at: "a", with: [own]) == nil)
    }

    @Test func theSecretsNeedTheRightKeyAndNotOnlyItsName() throws {
        func file(_ path: String, secret: UInt8) -> ServerRecord.File {
            let text = String(decoding: Base64.standard.encode([UInt8](repeating: secret, count: 32)), as: UTF8.self)
            let yaml = "resources: [{providers: [{aescbc: {keys: [{name: own, secret: '\(text)'}]}}, {identity: {}}]}]"
            return ServerRecord.File(.policy, path, Array(yaml.utf8))
        }

        func keys(_ prefix: String, among files: [ServerRecord.File]) -> SecretKeys {
            var secrets = EncryptedSecrets()
            // AES-256-CBC of "k8s\0" and twelve dots, with a key of 32 bytes "a" and a vector of 16 colons.
            let block: [UInt8] = [189, 52, 143, 180, 115, 228, 107, 211, 181, 197, 48, 113, 211, 94, 76, 189]
            secrets.add(Array((prefix + String(repeating: ":", count: 16)).utf8) + block)
            return secrets.keys(among: files).keys
        }

        let rotated = file("/new", secret: 98)
        let right = file("/old", secret: 97)
        #expect(keys("k8s:enc:aescbc:v1:own:", among: [rotated, right]) == .inFile(path: "/old"))
        #expect(keys("k8s:enc:aescbc:v1:own:", among: [rotated]) == .missing(names: ["own"]))
        #expect(keys("k8s:enc:aescbc:v1:aescbckey-2026:", among: [right]) == .inData)
        #expect(keys("k8s:enc:kms:v2:vault:", among: []) == .inService)
        #expect(keys("k8s\0", among: []) == .notEncrypted)
    }
}
