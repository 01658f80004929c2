import Foundation
import MartletMemberCore
import MartletRepository
import Testing

@testable import MartletServer

/// Tests the flags of etcd's server, as manifests and scripts use them.
@Suite struct FlagTests {
    /// All flags of etcd 3.7 except `version`, in alphabetical order. Source: docs/internals/etcd-behaviour.md, section
    /// 6.
    static let current = """
        advertise-client-urls auth-token auth-token-ttl auto-compaction-mode auto-compaction-retention auto-tls 
        backend-batch-interval backend-batch-limit backend-bbolt-freelist-type bcrypt-cost 
        bootstrap-defrag-threshold-megabytes cert-file cipher-suites client-cert-allowed-hostname client-cert-auth 
        client-cert-file client-crl-file client-key-file compact-hash-check-time compaction-batch-limit 
        compaction-sleep-interval config-file corrupt-check-time cors data-dir discovery-cacert discovery-cert 
        discovery-dial-timeout discovery-endpoints discovery-fallback discovery-insecure-skip-tls-verify 
        discovery-insecure-transport discovery-keepalive-time discovery-keepalive-timeout discovery-key 
        discovery-password discovery-request-timeout discovery-srv discovery-srv-name discovery-token discovery-user 
        distributed-tracing-address distributed-tracing-instance-id distributed-tracing-sampling-rate 
        distributed-tracing-service-name downgrade-check-time election-timeout enable-distributed-tracing 
        enable-grpc-gateway enable-log-rotation enable-pprof feature-gates force-new-cluster grpc-keepalive-interval 
        grpc-keepalive-min-time grpc-keepalive-timeout heartbeat-interval host-whitelist initial-advertise-peer-urls 
        initial-cluster initial-cluster-state initial-cluster-token initial-election-tick-advance key-file 
        listen-client-http-urls listen-client-urls listen-metrics-urls listen-peer-urls log-format log-level 
        log-outputs log-rotation-config-json logger max-concurrent-streams max-learners max-request-bytes 
        max-snapshots max-txn-ops max-wals memory-mlock metrics name peer-auto-tls peer-cert-allowed-cn 
        peer-cert-allowed-hostname peer-cert-file peer-client-cert-auth peer-client-cert-file peer-client-key-file 
        peer-crl-file peer-key-file peer-skip-client-san-verification peer-trusted-ca-file pre-vote 
        quota-backend-bytes raft-read-timeout raft-write-timeout self-signed-cert-validity snapshot-catchup-entries 
        snapshot-count socket-reuse-address socket-reuse-port strict-reconfig-check tls-max-version tls-min-version 
        trusted-ca-file unsafe-no-fsync v2-deprecation wal-dir warning-apply-duration warning-unary-request-duration 
        watch-progress-notify-interval 
        """.split(whereSeparator: \.isWhitespace).map(String.init)

    /// Flags of etcd 3.1 to 3.6 and of OpenShift's etcd that later versions removed, and flags without effect in all
    /// versions.
    static let older =
        """
        ca-file debug enable-v2 experimental-backend-bbolt-freelist-type experimental-enable-v2v3
        experimental-max-learners log-output log-package-levels next-cluster-version-compatible peer-ca-file proxy
        proxy-dial-timeout proxy-failure-wait proxy-read-timeout proxy-refresh-interval proxy-write-timeout
        discovery discovery-proxy
        experimental-bootstrap-defrag-threshold-megabytes experimental-compact-hash-check-enabled
        experimental-compact-hash-check-time experimental-compaction-batch-limit
        experimental-compaction-sleep-interval experimental-corrupt-check-time
        experimental-distributed-tracing-address experimental-distributed-tracing-instance-id
        experimental-distributed-tracing-sampling-rate experimental-distributed-tracing-service-name
        experimental-downgrade-check-time experimental-enable-distributed-tracing
        experimental-enable-lease-checkpoint experimental-enable-lease-checkpoint-persist
        experimental-initial-corrupt-check experimental-memory-mlock
        experimental-peer-skip-client-san-verification experimental-snapshot-catchup-entries
        experimental-stop-grpc-service-on-defrag experimental-txn-mode-write-with-shared-buffer
        experimental-warning-apply-duration experimental-warning-unary-request-duration
        experimental-watch-progress-notify-interval
        cluster-active-size cluster-remove-delay cluster-sync-interval config force max-result-buffer
        max-retry-attempts peer-heartbeat-interval peer-election-timeout retry-interval snapshot v vv
        """.split(whereSeparator: \.isWhitespace).map(String.init)

    /// Parses arguments as the server does at its start, without a configuration file.
    static func parse(
        _ arguments: [String], environment: [String: String] = [:]
    ) throws(ConfigurationError) -> ServerConfiguration {
        let command = try ServerCommand(arguments: arguments, environment: environment) {
            (path) throws(ConfigurationError) in
            throw ConfigurationError("\(path): no such file")
        }
        guard case .run(let configuration) = command else { throw ConfigurationError("not a run") }
        return configuration
    }

    /// The one-line error for a wrong command line.
    static func refusal(_ arguments: [String], environment: [String: String] = [:]) -> String {
        do throws(ConfigurationError) {
            try parse(arguments, environment: environment).validateFirstStart()
            return "accepted"
        } catch {
            return error.description
        }
    }

    @Test("The documents start the server with flags that exist")
    func documented() throws {
        let pages = try FileManager.default.subpathsOfDirectory(atPath: Repository.path("docs")).filter {
            $0.hasSuffix(".md") && !$0.hasPrefix("internals/")
        }

        var count = 0
        for document in ["README.md"] + pages.map({ "docs/" + $0 }) {
            let text = try Repository.text(of: document)
            let lines = text.replacing("\\\n", with: " ").split(separator: "\n")
            for command in lines where command.hasPrefix("martlet --") && !command.contains("--version") {
                for match in command.matches(of: /--([a-z-]+)/) {
                    count += 1
                    #expect(FlagTable.flag(String(match.1)) != nil, "\(document): \(match.0)")
                }
            }

            for match in text.matches(of: /ETCD_([A-Z0-9_]+)=/) {
                count += 1
                #expect(
                    FlagTable.flag(match.1.lowercased().replacing("_", with: "-")) != nil, "\(document): \(match.0)")
            }
        }

        #expect(count > 20)
    }

    @Test("Every flag of etcd is known", arguments: current + older)
    func known(name: String) throws {
        if name == "config-file" { return }

        let flag = try #require(FlagTable.flag(name))
        switch flag.effect {
        case .set: #expect(!flag.help.isEmpty)
        case .ignored(let reason):
            // The note is logged whether the flag comes from the command line or from a variable.
            #expect(try Self.parse(["--\(name)=7"]).notes == ["--\(name) has no effect: \(reason)"])
            let variable = flag.environmentName
            #expect(
                try Self.parse([], environment: [variable: "7"]).notes == ["\(variable) has no effect: \(reason)"])
        case .only(let values, let instead):
            let value = try #require(values.first)
            #expect(try Self.parse(["--\(name)=\(value)"]).notes.isEmpty)
            let shown = name == "discovery" ? "(hidden)" : "elsewhere"
            #expect(Self.refusal(["--\(name)=elsewhere"]) == "--\(name)=\(shown) is not supported: \(instead)")
        case .renamed(let current):
            guard case .set = try #require(FlagTable.flag(current)).effect else {
                Issue.record("--\(current) sets nothing")
                return
            }
        }
    }

    @Test("No flag is defined twice")
    func unique() {
        let names = FlagTable.all.map(\.name)
        #expect(Set(names).count == names.count)
    }

    @Test("A kubeadm static pod's command line starts")
    func kubeadm() throws {
        let configuration = try Self.parse([
            "--advertise-client-urls=https://192.168.1.10:2379",
            "--cert-file=/etc/kubernetes/pki/etcd/server.crt",
            "--client-cert-auth=true",
            "--data-dir=/var/lib/etcd",
            "--feature-gates=InitialCorruptCheck=true",
            "--initial-advertise-peer-urls=https://192.168.1.10:2380",
            "--initial-cluster=node-1=https://192.168.1.10:2380",
            "--key-file=/etc/kubernetes/pki/etcd/server.key",
            "--listen-client-urls=https://127.0.0.1:2379,https://192.168.1.10:2379",
            "--listen-metrics-urls=http://127.0.0.1:2381",
            "--listen-peer-urls=https://192.168.1.10:2380",
            "--name=node-1",
            "--peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt",
            "--peer-client-cert-auth=true",
            "--peer-key-file=/etc/kubernetes/pki/etcd/peer.key",
            "--peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt",
            "--snapshot-count=10000",
            "--trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt",
            "--watch-progress-notify-interval=5s",
        ])

        #expect(configuration.name == "node-1")
        #expect(configuration.effectiveDataDirectory == "/var/lib/etcd")
        #expect(
            configuration.listenClientURLs.map { "\($0)" } == [
                "https://127.0.0.1:2379", "https://192.168.1.10:2379",
            ])
        #expect(configuration.listenMetricsURLs.map { "\($0)" } == ["http://127.0.0.1:2381"])
        #expect(configuration.clientCertificateAuth)
        #expect(configuration.certificateFile == "/etc/kubernetes/pki/etcd/server.crt")
        #expect(configuration.watchProgressNotifySeconds == 5)
        #expect(configuration.peerTLS.certificateFile == "/etc/kubernetes/pki/etcd/peer.crt")
        #expect(configuration.peerTLS.clientCertificateAuth)
        #expect(configuration.featureGates[.initialCorruptCheck])
        // The note is about the snapshot count.
        #expect(configuration.notes.count == 1)
    }

    @Test("A flag overrides its variable, and a variable overrides the default")
    func precedence() throws {
        #expect(try Self.parse([]).maxTxnOperations == 128)
        #expect(try Self.parse([], environment: ["ETCD_MAX_TXN_OPS": "7"]).maxTxnOperations == 7)
        #expect(try Self.parse([], environment: ["ETCD_MAX_TXN_OPS": ""]).maxTxnOperations == 128)
        #expect(try Self.parse(["--max-txn-ops=9"], environment: ["ETCD_MAX_TXN_OPS": "7"]).maxTxnOperations == 9)

        // An invalid variable has no effect if the flag is given.
        #expect(try Self.parse(["--max-txn-ops=9"], environment: ["ETCD_MAX_TXN_OPS": "x"]).maxTxnOperations == 9)
        #expect(try Self.parse(["--max-txn-ops=9", "--max-txn-ops=10"]).maxTxnOperations == 10)

        let refusal = Self.refusal([], environment: ["ETCD_MAX_TXN_OPS": "x"])
        #expect(refusal == "invalid value \"x\" for ETCD_MAX_TXN_OPS: must be a whole number from 0 to 1000000")
    }

    @Test("A configuration file replaces flags and variables")
    func file() throws {
        func parse(_ arguments: [String], _ environment: [String: String]) throws -> (ServerConfiguration, String) {
            var path = ""
            let command = try ServerCommand(arguments: arguments, environment: environment) {
                (name) throws(ConfigurationError) in
                if path.isEmpty { path = name }
                return [("name", "of-the-file")]
            }
            guard case .run(let configuration) = command else { throw ConfigurationError("not a run") }
            return (configuration, path)
        }

        let environment = ["ETCD_MAX_TXN_OPS": "7", "ETCD_CONFIG_FILE": "/e.yaml"]
        let (byFlag, flagPath) = try parse(["--max-txn-ops=9", "--config-file", "/f.yaml"], environment)
        #expect(byFlag.name == "of-the-file")
        #expect(byFlag.maxTxnOperations == 128)
        #expect(flagPath == "/f.yaml")
        #expect(try parse(["--max-txn-ops=9"], environment).1 == "/e.yaml")

        // An empty value counts as missing, for the flag and for the variable.
        #expect(try parse(["--config-file="], environment).1 == "/e.yaml")
        #expect(try parse(["--max-txn-ops=9"], ["ETCD_CONFIG_FILE": ""]).0.maxTxnOperations == 9)
    }

    @Test("Flags have the same forms as in Go")
    func forms() throws {
        #expect(try Self.parse(["-name", "a"]).name == "a")
        #expect(try Self.parse(["--name", "a"]).name == "a")
        #expect(try Self.parse(["--initial-cluster-token=a=b"]).initialClusterToken == "a=b")
        #expect(try Self.parse(["--pre-vote=false"]).preVote == false)
        #expect(try Self.parse(["--pre-vote=F", "--unsafe-no-fsync", "--name", "a"]).unsafeNoFsync)
        #expect(try Self.parse(["--max-wals", "5", "--name", "a"]).name == "a")

        #expect(Self.refusal(["--name"]) == "flag needs an argument: -name")
        #expect(Self.refusal(["name"]).hasPrefix("'name' is not a valid flag"))
        #expect(Self.refusal(["--pre-vote", "never"]).hasPrefix("'never' is not a valid flag"))
        #expect(try Self.parse(["--enable-pprof", "--name", "a"]).name == "a")
        #expect(Self.refusal(["grpc-proxy", "start"]).contains("martlet has no grpc-proxy"))
        #expect(
            Self.refusal(["--max-txn-opps=3"])
                == "flag provided but not defined: -max-txn-opps (did you mean --max-txn-ops?); see --help")

        guard
            case .printVersion = try ServerCommand(arguments: ["--version"], environment: [:], readFile: { _ in [] }),
            case .printHelp(let help) = try ServerCommand(arguments: ["-h"], environment: [:], readFile: { _ in [] })
        else {
            Issue.record("--version or -h does something else")
            return
        }
        for flag in FlagTable.all { #expect(help.contains("--\(flag.name)")) }
    }

    @Test(
        "The error for a wrong value is one line with the valid values",
        arguments: [
            ("--heartbeat-interval=0", "from 1 to 10000"), ("--heartbeat-interval=100ms", "a whole number"),
            ("--election-timeout=499", "at least as 5 times"), ("--election-timeout=50001", "less than 50000ms"),
            ("--event-loops=17", "from 0 to 16"),
            ("--max-request-bytes=0", "from 1"), ("--max-concurrent-streams=4294967296", "to 4294967295"),
            ("--quota-backend-bytes=2GiB", "a whole number"), ("--client-cert-auth=yes", "true or false"),
            ("--watch-progress-notify-interval=5", "a duration such as"),
            ("--grpc-keepalive-min-time=-5s", "a duration such as"),
            ("--grpc-keepalive-timeout=2562048h", "a duration such as"),
            ("--auto-compaction-mode=hourly", "periodic or revision"),
            ("--auto-compaction-retention=often", "hours or a duration"),
            ("--auto-compaction-retention=9999999999", "hours or a duration"),
            ("--auto-compaction-retention=-1", "hours or a duration"),
            ("--log-level=verbose", "debug, info, warn"), ("--log-format=text", "json or console"),
            ("--log-outputs=", "names no output"), ("--metrics=all", "basic or extensive"),
            ("--feature-gates=Nonsense=true", "unrecognized feature gate"),
            ("--feature-gates=InitialCorruptCheck=maybe", "true or false"),
            ("--feature-gates=InitialCorruptCheck", "GATE=true"),
            ("--initial-cluster-state=old", "new or existing"),
            ("--initial-cluster=default", "name=url"), ("--initial-cluster=other=http://localhost:2380", "local name"),
            ("--initial-cluster=default=http://elsewhere:2381", "--initial-advertise-peer-urls"),
            ("--initial-cluster=default=http://127.0.0.1", "--initial-cluster: URL address does not have"),
            ("--listen-metrics-urls=https://localhost:2381", "must be provided for metrics secure url"),
            ("--enable-log-rotation", "requires a single file path"),
            ("--listen-client-http-urls=unixs://m.sock", "needs --cert-file and --key-file, or --auto-tls"),
            ("--cipher-suites=NOPE", "--cipher-suites: unexpected TLS cipher suite \"NOPE\""),
            ("--proxy=on", "there is no proxy"),
            ("--listen-client-urls=http://localhost:2379", "--advertise-client-urls is required"),
            ("--listen-metrics-urls=ftp://localhost:2381", "http, https, unix, or unixs"),
            ("--cert-file=/c", "--key-file"), ("--key-file=/k", "--cert-file"),
            ("--client-cert-auth", "--trusted-ca-file"), ("--tls-min-version=TLS1.1", "TLS1.2 or TLS1.3"),
            ("--auth-token=ldap", "must be simple or jwt"), ("--force-new-cluster=perhaps", "true or false"),
            ("--max-learners=0", "from 1 to 7"), ("--peer-cert-file=/c", "--peer-key-file"),
            ("--peer-client-cert-auth", "--peer-trusted-ca-file"),
            ("--peer-client-key-file=/k", "--peer-client-cert-file"),
            ("--self-signed-cert-validity=0", "from 1 to 100"),
        ])
    func wrongValues(flag: String, reason: String) {
        let refusal = Self.refusal([flag])
        #expect(refusal.contains(reason), "\(refusal)")
        #expect(!refusal.contains("\n"))
        #expect(refusal.utf8.count < 300)
    }

    @Test("Flags that depend on each other are checked together")
    func validation() throws {
        let peers = "a=http://10.0.0.1:2380,b=http://10.0.0.2:2380,c=http://10.0.0.3:2380"
        let several = ["--name=a", "--initial-advertise-peer-urls=http://10.0.0.1:2380", "--initial-cluster=\(peers)"]
        #expect(try Self.parse(several).initialCluster == peers)
        #expect(Self.refusal(several + ["--name=d"]).contains("couldn't find local name \"d\""))

        let secure = ["--listen-peer-urls=https://10.0.0.1:2380"]
        #expect(Self.refusal(secure).contains("an https peer URL needs --peer-cert-file"))
        #expect(try Self.parse(secure + ["--peer-auto-tls"]).peerTLS.isAutomatic)

        let names = ["--peer-cert-allowed-cn=a,b", "--peer-cert-allowed-hostname=c"]
        #expect(Self.refusal(names).contains("are mutually exclusive"))
        #expect(try Self.parse([names[0]]).peerTLS.allowedCommonNames == ["a", "b"])

        // This is one member with two URLs.
        let twice = "a=http://10.0.0.1:2380,a=http://10.1.0.1:2380"
        _ = try Self.parse([
            "--name=a", "--initial-advertise-peer-urls=http://10.1.0.1:2380,http://10.0.0.1:2380",
            "--initial-cluster=\(twice)",
        ])

        let https = ["--listen-client-urls=https://localhost:2379", "--advertise-client-urls=https://localhost:2379"]
        #expect(Self.refusal(https).contains("needs --cert-file and --key-file, or --auto-tls"))
        _ = try Self.parse(https + ["--auto-tls"])

        #expect(Self.refusal(["--tls-min-version=TLS1.3", "--tls-max-version=TLS1.2"]).contains("not be higher"))
        let suites = ["--tls-min-version=TLS1.3", "--cipher-suites=TLS_AES_128_GCM_SHA256"]
        #expect(Self.refusal(suites).contains("cannot be chosen"))

        let noSuite = ["--auto-tls", "--tls-max-version=TLS1.2", "--cipher-suites=TLS_AES_128_GCM_SHA256"]
        #expect(Self.refusal(https + noSuite).contains("only suites of TLS 1.3"))
        _ = try Self.parse(noSuite)
        _ = try Self.parse(https + noSuite.dropLast())

        let mode = ["--auto-compaction-mode=revision", "--auto-compaction-retention=1h"]
        #expect(Self.refusal(mode).contains("a number of revisions"))

        for (json, reason) in [
            ("{", "improperly formatted log rotation"), (#"{"maxsize":true}"#, "invalid log rotation"),
        ] {
            let rotation = ["--enable-log-rotation", "--log-outputs=/log", "--log-rotation-config-json=\(json)"]
            #expect(Self.refusal(rotation).contains(reason))
        }

        #expect(try Self.parse(["--quota-backend-bytes=0"]).quotaBytes == 2 << 30)
        #expect(try Self.parse(["--quota-backend-bytes=-1"]).quotaBytes == -1)
        #expect(try Self.parse(["--name=n"]).effectiveDataDirectory == "n.martlet")
        #expect(try Self.parse(["--name=n"]).effectiveInitialCluster == "n=http://localhost:2380")
    }

    @Test("Unusual values that etcd accepts are accepted")
    func accepted() throws {
        #expect(try Self.parse(["--max-txn-ops=0"]).maxTxnOperations == 0)

        let retention = try Self.parse(["--auto-compaction-retention="]).autoCompactionRetention
        #expect(try AutoCompaction(mode: .periodic, retention: retention).policy == .off)
        #expect(try AutoCompaction(mode: .revision, retention: "").policy == .off)
        #expect(try AutoCompaction(mode: .revision, retention: "0").policy == .off)
        #expect(try AutoCompaction(mode: .periodic, retention: "0s").policy == .off)
        #expect(try AutoCompaction(mode: .periodic, retention: "2").policy == .periodic(seconds: 7200))
        #expect(try AutoCompaction(mode: .periodic, retention: "90m").policy == .periodic(seconds: 5400))
        #expect(try AutoCompaction(mode: .revision, retention: "90").policy == .revisions(90))

        let short = try Self.parse(["--watch-progress-notify-interval=99ms"])
        #expect(short.watchProgressNotifySeconds == 0.1)
        #expect(short.notes == ["--watch-progress-notify-interval is taken as 100ms, the shortest"])

        let none = try Self.parse(["--watch-progress-notify-interval=0s"])
        #expect(none.watchProgressNotifySeconds == 600)
        #expect(none.notes.isEmpty)

        #expect(try Self.parse(["--log-level=WARN", "--log-outputs=systemd/journal"]).logOutputs == [.journal])

        let large = try Self.parse(["--max-request-bytes=100000000"])
        #expect(large.maxRequestBytes == 64 << 20)
        #expect(large.notes.count == 1)

        #expect(try Self.parse(["--max-concurrent-streams=100000"]).maxConcurrentStreams == 100_000)
        #expect(try Self.parse([]).maxConcurrentStreams == nil)
        #expect(Self.refusal(["--listen-metrics-urls=https://localhost:2381", "--auto-tls"]) == "accepted")

        // Bootstrap flags are validated only at a member's first start.
        #expect(try Self.parse(["--initial-cluster=nonsense"]).initialCluster == "nonsense")
    }

    @Test("A feature gate's own setting beats AllAlpha and AllBeta")
    func featureGates() throws {
        let defaults = try Self.parse([]).featureGates
        #expect(FeatureGate.allCases.filter { defaults[$0] } == [.fastLeaseKeepAlive, .sharedTransactionBuffer])

        let gates = try Self.parse(["--feature-gates=CompactHashCheck=false,AllAlpha=true,AllBeta=false"]).featureGates
        #expect(gates[.setMemberLocalAddress])
        #expect(!gates[.compactHashCheck])
        #expect(!gates[.fastLeaseKeepAlive])

        #expect(try Self.parse(["--experimental-compact-hash-check-enabled"]).featureGates[.compactHashCheck])
    }

    @Test("An old flag name works with a warning, and the current name takes precedence")
    func oldNames() throws {
        let old = try Self.parse(["--experimental-watch-progress-notify-interval=5s", "--peer-ca-file=/ca"])
        #expect(old.watchProgressNotifySeconds == 5)
        #expect(old.peerTLS.trustedCAFile == "/ca")
        #expect(old.notes.count == 2)
        #expect(old.notes.allSatisfy { $0.contains("is an old name of --") })

        #expect(try Self.parse(["--max-learners=2", "--experimental-max-learners=3"]).learnersMax == 2)
        let environment = ["ETCD_EXPERIMENTAL_MAX_LEARNERS": "3"]
        #expect(try Self.parse([], environment: environment).learnersMax == 3)
        #expect(try Self.parse(["--max-learners=2"], environment: environment).learnersMax == 2)
    }

    @Test("The warning for an unknown variable omits its value, which may be a password")
    func unknownVariables() throws {
        let notes = try Self.parse(
            [],
            environment: [
                "ETCD_DATA_DRI": "x", "ETCD_ROOT_PASSWORD": "secret", "ETCD_PORT_2379_TCP": "tcp://10.0.0.1:2379",
                "ETCD_VERSION": "3.5.1", "ETCD_UNSUPPORTED_ARCH": "arm64", "ETCDCTL_API": "3", "HOME": "/",
            ]
        ).notes

        #expect(
            notes == [
                "unrecognized environment variable ETCD_DATA_DRI (did you mean ETCD_DATA_DIR?)",
                "unrecognized environment variable ETCD_PORT_2379_TCP",
                "unrecognized environment variable ETCD_ROOT_PASSWORD",
                "unrecognized environment variable ETCD_VERSION",
            ])
    }

    @Test("The kind of tokens and the cost of passwords are taken, and an impossible cost is named")
    func users() throws {
        let value = "jwt,priv-key=/key.pem,sign-method=RS256,ttl=10m"
        let configuration = try Self.parse(["--auth-token-ttl=0"], environment: ["ETCD_AUTH_TOKEN": value])
        #expect(configuration.authToken == value)
        #expect(configuration.authTokenSeconds == 300)
        #expect(configuration.notes.isEmpty)

        let cost = try Self.parse(["--bcrypt-cost=3"])
        #expect(cost.bcryptCost == 10)
        #expect(cost.notes == ["--bcrypt-cost is taken as 10: it must be 4 to 31"])
    }

    @Test("Help shows the defaults, and lists flags without effect at the end")
    func help() throws {
        let help = FlagTable.helpText
        #expect(help.contains("--max-txn-ops N\n      maximum number of operations in a transaction (default 128)"))
        #expect(help.contains("--heartbeat-interval N\n      milliseconds between heartbeats (default 100)"))

        let title = try #require(help.firstRange(of: "without effect:"))
        let flags = FlagTable.groups.flatMap(\.flags) + FlagTable.oldNames
        let settings = help[..<title.lowerBound]
        let ignored = help[title.upperBound...]

        for flag in flags { #expect(settings.contains("--\(flag.name)")) }
        for flag in FlagTable.restricted + FlagTable.withoutEffect { #expect(ignored.contains("--\(flag.name)")) }
    }

    @Test("The initial cluster must contain this member's advertised URLs, in any spelling")
    func initialCluster() {
        func refusal(_ cluster: String, _ advertised: String, _ state: String = "new") -> String {
            Self.refusal([
                "--name=a", "--initial-cluster=\(cluster)", "--initial-advertise-peer-urls=\(advertised)",
                "--initial-cluster-state=\(state)",
            ])
        }

        let a = "http://127.0.0.1:1"
        let b = "http://[::1]:2"
        #expect(refusal("a=\(a),b=\(b)", "http://LOCALHOST:1") == "accepted")
        #expect(refusal("a=http://[0:0:0:0:0:0:0:1]:2", b) == "accepted")
        // A joining member is identified by the URL with which it was added.
        #expect(refusal("a=\(a),b=\(b)", "http://localhost:2380", "existing") == "accepted")

        #expect(
            refusal("a=\(a)", "http://127.0.0.1:3")
                == "--initial-cluster has a=\(a) but missing from --initial-advertise-peer-urls=http://127.0.0.1:3")
        #expect(
            refusal("a=\(a)", "\(a),\(b)")
                == "--initial-advertise-peer-urls has \(b) but missing from --initial-cluster=a=\(a)")
        #expect(refusal("b=\(a),a=\(a)", a) == "initial cluster a=\(a),b=\(a) has duplicate url")
    }
}
