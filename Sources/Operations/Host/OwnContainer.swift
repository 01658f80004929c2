import MartletPrimitives

/// The store-only member in whose container martletctl runs, as under `docker exec`. Such a member leaves its client
/// URL in the file `endpoint` of its data directory.
package struct OwnContainer {
    package let dataDirectory: String
    package let access: OwnHost.Access

    /// Returns nil outside of such a container. Only the image sets `ETCD_DEFAULT_DATA_DIR` for all its processes.
    package init?(environment: (String) -> String?) {
        guard let imageDirectory = environment("ETCD_DEFAULT_DATA_DIR") else { return nil }
        let directory = environment("ETCD_DATA_DIR") ?? imageDirectory
        guard let endpoint = try? HostFiles.read(directory + "/endpoint") else { return nil }

        dataDirectory = directory
        access = OwnHost.Access(
            endpoint: endpoint.trimmed, caFile: directory + "/pki/ca.crt",
            certificateFile: directory + "/pki/client.crt", keyFile: directory + "/pki/client.key")
    }
}
