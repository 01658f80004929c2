import Foundation
import MartletTestSupport

/// The flags, variables and files with which tools and distributions start etcd. Ports and files are replaced by those
/// of a test.
///
/// `CLIENT`, `PEER`, `METRICS` and `HTTP` stand for ports, `DATA` for a data directory, and `PKI` for a directory with
/// `ca.crt`, `server.crt` and `server.key`.
struct Deployment: Sendable {
    let name: String
    /// The command line, with one flag on each line.
    var flags = ""
    /// The environment variables, one `NAME=value` on each line.
    var environment = ""
    /// The configuration file.
    var file = ""
    /// Texts that the log must contain.
    var warnings: [String] = []

    var isSecure: Bool { (flags + environment + file).contains("https://127.0.0.1:CLIENT") }

    static let all = [
        kubeadm130, kubeadm136, openShift, talos, rke2, rke2Restart, bitnami, kubespray, debian, fedora, container,
        kops, oldFile,
    ]

    private static let kubeadmCommon = """
        --advertise-client-urls=https://127.0.0.1:CLIENT
        --cert-file=PKI/server.crt
        --client-cert-auth=true
        --data-dir=DATA
        --initial-advertise-peer-urls=https://127.0.0.1:PEER
        --initial-cluster=controlplane=https://127.0.0.1:PEER
        --key-file=PKI/server.key
        --listen-client-urls=https://127.0.0.1:CLIENT
        --listen-metrics-urls=http://127.0.0.1:METRICS
        --listen-peer-urls=https://127.0.0.1:PEER
        --name=controlplane
        --peer-cert-file=PKI/server.crt
        --peer-client-cert-auth=true
        --peer-key-file=PKI/server.key
        --peer-trusted-ca-file=PKI/ca.crt
        --snapshot-count=10000
        --trusted-ca-file=PKI/ca.crt

        """

    private static let kubeadm130 = Deployment(
        name: "kubeadm 1.30",
        flags: kubeadmCommon + """
            --experimental-initial-corrupt-check=true
            --experimental-watch-progress-notify-interval=5s
            """, warnings: ["is an old name of --watch-progress-notify-interval"])

    private static let kubeadm136 = Deployment(
        name: "kubeadm 1.36",
        flags: kubeadmCommon + """
            --feature-gates=InitialCorruptCheck=true
            --watch-progress-notify-interval=5s
            """)

    private static let openShift = Deployment(
        name: "OpenShift",
        flags: """
            --logger=zap
            --log-level=info
            --experimental-initial-corrupt-check=true
            --snapshot-count=10000
            --initial-advertise-peer-urls=https://127.0.0.1:PEER
            --cert-file=PKI/server.crt
            --key-file=PKI/server.key
            --trusted-ca-file=PKI/ca.crt
            --client-cert-auth=true
            --peer-cert-file=PKI/server.crt
            --peer-key-file=PKI/server.key
            --peer-trusted-ca-file=PKI/ca.crt
            --peer-client-cert-auth=true
            --advertise-client-urls=https://127.0.0.1:CLIENT
            --listen-client-urls=https://127.0.0.1:CLIENT,unixs://DATA.sock:0
            --listen-peer-urls=https://127.0.0.1:PEER
            --metrics=extensive
            --listen-metrics-urls=https://127.0.0.1:METRICS
            """,
        environment: """
            ALL_ETCD_ENDPOINTS=https://127.0.0.1:CLIENT
            ETCD_CIPHER_SUITES=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
            ETCD_DATA_DIR=DATA
            ETCD_ELECTION_TIMEOUT=1000
            ETCD_ENABLE_PPROF=true
            ETCD_EXPERIMENTAL_MAX_LEARNERS=3
            ETCD_EXPERIMENTAL_WARNING_APPLY_DURATION=200ms
            ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL=5s
            ETCD_HEARTBEAT_INTERVAL=100
            ETCD_IMAGE=quay.io/openshift/etcd
            ETCD_INITIAL_CLUSTER=master-0=https://127.0.0.1:PEER
            ETCD_INITIAL_CLUSTER_STATE=new
            ETCD_NAME=master-0
            ETCD_QUOTA_BACKEND_BYTES=8589934592
            ETCD_SOCKET_REUSE_ADDRESS=true
            ETCD_STATIC_POD_VERSION=7
            ETCD_TLS_MIN_VERSION=TLS1.2
            ETCDCTL_API=3
            """, warnings: ["unrecognized environment variable ETCD_STATIC_POD_VERSION"])

    private static let talos = Deployment(
        name: "Talos",
        flags: """
            --advertise-client-urls=https://127.0.0.1:CLIENT
            --auto-tls=false
            --cert-file=PKI/server.crt
            --client-cert-auth=true
            --data-dir=DATA
            --experimental-compact-hash-check-enabled=true
            --experimental-initial-corrupt-check=true
            --experimental-watch-progress-notify-interval=5s
            --initial-advertise-peer-urls=https://127.0.0.1:PEER
            --initial-cluster=talos=https://127.0.0.1:PEER
            --initial-cluster-state=new
            --key-file=PKI/server.key
            --listen-client-urls=https://127.0.0.1:CLIENT
            --listen-peer-urls=https://127.0.0.1:PEER
            --name=talos
            --peer-cert-file=PKI/server.crt
            --peer-client-cert-auth=true
            --peer-key-file=PKI/server.key
            --peer-trusted-ca-file=PKI/ca.crt
            --trusted-ca-file=PKI/ca.crt
            """,
        environment: """
            ETCD_CIPHER_SUITES=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305
            ETCD_UNSUPPORTED_ARCH=arm64
            """)

    /// RKE2 and k3s write this file when they restart a member. The first start also has the last three keys.
    private static let rancherFile = """
        advertise-client-urls: https://127.0.0.1:CLIENT
        client-transport-security:
          cert-file: PKI/server.crt
          client-cert-auth: true
          key-file: PKI/server.key
          trusted-ca-file: PKI/ca.crt
        data-dir: DATA
        election-timeout: 5000
        experimental-initial-corrupt-check: true
        experimental-watch-progress-notify-interval: 5000000000
        heartbeat-interval: 500
        listen-client-http-urls: https://127.0.0.1:HTTP
        listen-client-urls: https://127.0.0.1:CLIENT
        listen-metrics-urls: http://127.0.0.1:METRICS
        listen-peer-urls: https://127.0.0.1:PEER
        log-outputs:
        - stderr
        logger: zap
        name: server-933c287a
        peer-transport-security:
          cert-file: PKI/server.crt
          client-cert-auth: true
          key-file: PKI/server.key
          trusted-ca-file: PKI/ca.crt
        snapshot-count: 10000
        socket-options:
          reuse-address: true
          reuse-port: true

        """

    private static let rke2 = Deployment(
        name: "RKE2",
        file: rancherFile + """
            initial-advertise-peer-urls: https://127.0.0.1:PEER
            initial-cluster: server-933c287a=https://127.0.0.1:PEER
            initial-cluster-state: new
            """)

    private static let rke2Restart = Deployment(name: "RKE2, restart", file: rancherFile)

    private static let bitnami = Deployment(
        name: "Bitnami's chart",
        environment: """
            ALLOW_NONE_AUTHENTICATION=yes
            ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.1:CLIENT,http://etcd.default.svc.cluster.local:2379
            ETCD_AUTH_TOKEN=jwt,priv-key=PKI/server.key,sign-method=ES256,ttl=10m
            ETCD_AUTO_COMPACTION_MODE=periodic
            ETCD_AUTO_COMPACTION_RETENTION=10h
            ETCD_AUTO_TLS=false
            ETCD_CERT_FILE=
            ETCD_CLIENT_CERT_AUTH=false
            ETCD_CLUSTER_DOMAIN=etcd-headless.default.svc.cluster.local
            ETCD_DATA_DIR=DATA
            ETCD_DISASTER_RECOVERY=no
            ETCD_INITIAL_ADVERTISE_PEER_URLS=http://127.0.0.1:PEER
            ETCD_INITIAL_CLUSTER=etcd-0=http://127.0.0.1:PEER
            ETCD_INITIAL_CLUSTER_STATE=new
            ETCD_INITIAL_CLUSTER_TOKEN=etcd-cluster-k8s
            ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:CLIENT
            ETCD_LISTEN_PEER_URLS=http://0.0.0.0:PEER
            ETCD_LOG_LEVEL=info
            ETCD_NAME=etcd-0
            ETCD_ON_K8S=yes
            ETCD_PEER_AUTO_TLS=false
            ETCD_PORT=tcp://10.98.230.131:2379
            ETCD_PORT_2379_TCP_ADDR=10.98.230.131
            ETCD_ROOT_PASSWORD=secret
            ETCD_SERVICE_HOST=10.98.230.131
            ETCD_START_FROM_SNAPSHOT=no
            ETCD_TRUSTED_CA_FILE=
            """, warnings: ["unrecognized environment variable ETCD_ON_K8S"])

    private static let kubespray = Deployment(
        name: "kubespray",
        environment: """
            ETCD_DATA_DIR=DATA
            ETCD_ADVERTISE_CLIENT_URLS=https://127.0.0.1:CLIENT
            ETCD_INITIAL_ADVERTISE_PEER_URLS=https://127.0.0.1:PEER
            ETCD_INITIAL_CLUSTER_STATE=new
            ETCD_METRICS=basic
            ETCD_LISTEN_CLIENT_URLS=https://127.0.0.1:CLIENT
            ETCD_ELECTION_TIMEOUT=5000
            ETCD_HEARTBEAT_INTERVAL=250
            ETCD_INITIAL_CLUSTER_TOKEN=k8s_etcd
            ETCD_LISTEN_PEER_URLS=https://127.0.0.1:PEER
            ETCD_NAME=etcd1
            ETCD_PROXY=off
            ETCD_INITIAL_CLUSTER=etcd1=https://127.0.0.1:PEER
            ETCD_AUTO_COMPACTION_RETENTION=8
            ETCD_SNAPSHOT_COUNT=100000
            ETCD_TRUSTED_CA_FILE=PKI/ca.crt
            ETCD_CERT_FILE=PKI/server.crt
            ETCD_KEY_FILE=PKI/server.key
            ETCD_CLIENT_CERT_AUTH=true
            ETCD_PEER_TRUSTED_CA_FILE=PKI/ca.crt
            ETCD_PEER_CERT_FILE=PKI/server.crt
            ETCD_PEER_KEY_FILE=PKI/server.key
            ETCD_PEER_CLIENT_CERT_AUTH=True
            ETCD_EXPERIMENTAL_BACKEND_BBOLT_FREELIST_TYPE=map
            """)

    private static let debian = Deployment(
        name: "Debian's /etc/default/etcd",
        environment: """
            ETCD_DATA_DIR=DATA
            ETCD_NAME=host
            ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:CLIENT
            ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.1:CLIENT
            ETCD_LISTEN_PEER_URLS=http://127.0.0.1:PEER
            ETCD_INITIAL_ADVERTISE_PEER_URLS=http://127.0.0.1:PEER
            ETCD_DISCOVERY_FALLBACK=proxy
            ETCD_LOG_PACKAGE_LEVELS=etcdserver=WARNING,security=DEBUG
            ETCD_ENABLE_V2=true
            """)

    /// The unit also passes some of the variables as flags.
    private static let fedora = Deployment(
        name: "Fedora's /etc/etcd/etcd.conf",
        flags: """
            --name=default
            --data-dir=DATA
            --listen-client-urls=http://127.0.0.1:CLIENT
            """,
        environment: """
            ETCD_DATA_DIR=DATA
            ETCD_LISTEN_PEER_URLS=http://127.0.0.1:PEER
            ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:CLIENT
            ETCD_NAME=default
            ETCD_SNAPSHOT_COUNT=100000
            ETCD_INITIAL_ADVERTISE_PEER_URLS=http://127.0.0.1:PEER
            ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.1:CLIENT
            ETCD_INITIAL_CLUSTER=default=http://127.0.0.1:PEER,
            ETCD_PROXY=off
            ETCD_PROXY_FAILURE_WAIT=5000
            ETCD_DEBUG=false
            ETCD_LOG_OUTPUT=default
            ETCD_AUTH_TOKEN=simple
            """, warnings: ["ETCD_LOG_OUTPUT is an old name of --log-outputs"])

    private static let container = Deployment(
        name: "the official container's example",
        flags: """
            --name=s1
            --data-dir=DATA
            --listen-client-urls=http://0.0.0.0:CLIENT
            --advertise-client-urls=http://0.0.0.0:CLIENT
            --listen-peer-urls=http://0.0.0.0:PEER
            --initial-advertise-peer-urls=http://0.0.0.0:PEER
            --initial-cluster=s1=http://0.0.0.0:PEER
            --initial-cluster-token=tkn
            --initial-cluster-state=new
            --log-level=info
            --logger=zap
            --log-outputs=stderr
            """)

    private static let kops = Deployment(
        name: "kops",
        environment: """
            ETCD_DATA_DIR=DATA
            ETCD_LISTEN_PEER_URLS=https://127.0.0.1:PEER
            ETCD_LISTEN_CLIENT_URLS=https://127.0.0.1:CLIENT
            ETCD_ADVERTISE_CLIENT_URLS=https://127.0.0.1:CLIENT
            ETCD_INITIAL_ADVERTISE_PEER_URLS=https://127.0.0.1:PEER
            ETCD_LISTEN_METRICS_URLS=http://127.0.0.1:METRICS
            ETCD_INITIAL_CLUSTER_STATE=new
            ETCD_ENABLE_V2=false
            ETCD_NAME=etcd-a
            ETCD_INITIAL_CLUSTER_TOKEN=aYKkyMtaYvKxWVOhvfxbEg
            ETCD_INITIAL_CLUSTER=etcd-a=https://127.0.0.1:PEER
            ETCD_STRICT_RECONFIG_CHECK=true
            ETCD_LOG_OUTPUTS=stdout
            ETCD_PEER_CLIENT_CERT_AUTH=true
            ETCD_PEER_TRUSTED_CA_FILE=PKI/ca.crt
            ETCD_PEER_CERT_FILE=PKI/server.crt
            ETCD_PEER_KEY_FILE=PKI/server.key
            ETCD_CLIENT_CERT_AUTH=true
            ETCD_TRUSTED_CA_FILE=PKI/ca.crt
            ETCD_CERT_FILE=PKI/server.crt
            ETCD_KEY_FILE=PKI/server.key
            """)

    /// The file has keys of etcd 3.3 and 3.4 that later versions removed, a key of another program, and numbers in
    /// quotes.
    private static let oldFile = Deployment(
        name: "a file written for etcd 3.4",
        file: """
            name: 'infra0'
            data-dir: DATA
            listen-client-urls: http://127.0.0.1:CLIENT
            listen-peer-urls: http://127.0.0.1:PEER
            initial-advertise-peer-urls: http://127.0.0.1:PEER
            initial-cluster: 'infra0=http://127.0.0.1:PEER'
            heartbeat-interval: "100"
            log-output: default
            log-package-levels:
            experimental-enable-v2v3: /v2
            experimental-backend-bbolt-freelist-type: map
            enable-v2: true
            grpc-keepalive-interval: 7200000000000
            debug: false
            logger: capnslog
            cipher-suites: [TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256]
            backup: {schedule: daily, keep: [1, 2]}
            """,
        warnings: ["backup: unrecognized key", "log-output is an old name of --log-outputs", "there is no v2 store"])
}
