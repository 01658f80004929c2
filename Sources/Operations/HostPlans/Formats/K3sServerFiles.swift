/// Distinguishes k3s' own files in its directory `server` from the files that the user keeps there.
/// Source: the paths in `CreateRuntimeCertFiles` of k3s' package `deps`.
package enum K3sServerFiles {
    /// The directories that belong to one cluster. `db` comes first: with its stamp there, an old k3s would create new
    /// keys and not fetch the store's.
    package static let ofCluster = ["db", "cred", "tls"]
    /// The token files. `token` is moved last, because it shows a rerun that the directory belongs to another cluster.
    package static let tokens = ["agent-token", "node-token", "token"]
    /// k3s' own directories. Where the user has made one a mount point or a symlink, only its content is moved aside.
    package static let directories = ofCluster + ["db/etcd", "tls/etcd"]
    /// The directory of etcd snapshots. It holds no live state, so a mount point or a symlink there stays untouched.
    package static let snapshots = "db/snapshots"

    private static let keyPairs = [
        "client-ca", "client-ca.nochain", "server-ca", "server-ca.nochain", "request-header-ca", "service",
        "service.current", "client-admin", "client-auth-proxy", "client-controller", "client-k3s-cloud-controller",
        "client-k3s-controller", "client-kube-apiserver", "client-kube-proxy", "client-kubelet", "client-scheduler",
        "client-supervisor", "serving-kube-apiserver", "serving-kubelet", "etcd/client", "etcd/peer-ca",
        "etcd/peer-server-client", "etcd/server-ca", "etcd/server-client",
    ]
    private static let kubeconfigs = [
        "admin", "api-server", "cloud-controller", "controller", "scheduler", "supervisor",
    ]
    private static let others = [
        "cred/passwd", "cred/node-passwd", "cred/ipsec.psk", "cred/encryption-state.json", "tls/dynamic-cert.json",
    ]
    private static let prefixes = [
        "db/state.db", "db/etcd/", "tls/temporary-certs/", "tls/kube-controller-manager/", "tls/kube-scheduler/",
    ]

    /// - Parameters:
    ///   - path: Relative to the directory `server`.
    ///   - encrypts: True with `secrets-encryption`. Without it, k3s writes no `encryption-config.json`, and a file of
    ///     that name is the user's only key for the Secrets.
    package static func isOwn(_ path: String, encrypts: Bool) -> Bool {
        if path == "cred/encryption-config.json" { return encrypts }
        return tokens.contains(path) || others.contains(path) || prefixes.contains(where: path.hasPrefix)
            || kubeconfigs.contains { path == "cred/\($0).kubeconfig" }
            || keyPairs.contains { path == "tls/\($0).crt" || path == "tls/\($0).key" }
    }
}
