import MartletVersioning

/// The versions that clients see. Source: docs/internals/kubernetes-contract.md, section 8.
package enum ProductVersion {
    /// The version of etcd's API. Kubernetes parses it as a semantic version and enables features by it.
    package static let api = "3.7.1"
    /// The cluster version that belongs to `api`.
    static let cluster = MinorVersion(major: 3, minor: 7)
    /// The version of Martlet.
    package static let product = Release.version
}
