/// The built-in kinds of Kubernetes, with the API server's storage paths.
package enum KubernetesKinds {
    /// A kind and the resource that holds its objects.
    package struct Entry: Sendable {
        package let kind: String
        package let resource: Resource
        /// The short names that users type.
        package let shortNames: [String]

        /// The values of `apiVersion` that `release` serves by default, the preferred one first.
        var apiVersions: [String] {
            if kind.hasPrefix("MutatingAdmissionPolicy") { return [] }
            let versions = resource.group == "autoscaling" ? ["v2", "v1"] : ["v1"]
            return versions.map { resource.group.isEmpty ? $0 : "\(resource.group)/\($0)" }
        }
    }

    /// The release against which the tests check this table.
    static let release = "Kubernetes 1.34"

    /// The groups of the built-in kinds, and `extensions`, which had several of them until Kubernetes 1.22.
    static let groups = Set(all.map(\.resource.group) + ["extensions"])

    /// All kinds, by group. The path of a resource is its plural name, except for those in `exceptions`. Source: the
    /// storage prefixes of kube-apiserver.
    package static let all: [Entry] =
        group(
            "",
            [
                ("ConfigMap", "configmaps", true, "cm"), ("Endpoints", "endpoints", true, "ep"),
                ("Event", "events", true, "ev"), ("LimitRange", "limitranges", true, "limits"),
                ("Namespace", "namespaces", false, "ns"), ("Node", "nodes", false, "no"),
                ("PersistentVolume", "persistentvolumes", false, "pv"),
                ("PersistentVolumeClaim", "persistentvolumeclaims", true, "pvc"), ("Pod", "pods", true, "po"),
                ("PodTemplate", "podtemplates", true, ""),
                ("ReplicationController", "replicationcontrollers", true, "rc"),
                ("ResourceQuota", "resourcequotas", true, "quota"), ("Secret", "secrets", true, ""),
                ("Service", "services", true, "svc"), ("ServiceAccount", "serviceaccounts", true, "sa"),
            ])
        + group(
            "apps",
            [
                ("ControllerRevision", "controllerrevisions", true, ""), ("DaemonSet", "daemonsets", true, "ds"),
                ("Deployment", "deployments", true, "deploy"), ("ReplicaSet", "replicasets", true, "rs"),
                ("StatefulSet", "statefulsets", true, "sts"),
            ])
        + group("autoscaling", [("HorizontalPodAutoscaler", "horizontalpodautoscalers", true, "hpa")])
        + group("batch", [("CronJob", "cronjobs", true, "cj"), ("Job", "jobs", true, "")])
        + group("certificates.k8s.io", [("CertificateSigningRequest", "certificatesigningrequests", false, "csr")])
        + group("coordination.k8s.io", [("Lease", "leases", true, "")])
        + group("discovery.k8s.io", [("EndpointSlice", "endpointslices", true, "")])
        + group("events.k8s.io", [("Event", "events", true, "ev")])
        + group(
            "flowcontrol.apiserver.k8s.io",
            [
                ("FlowSchema", "flowschemas", false, ""),
                ("PriorityLevelConfiguration", "prioritylevelconfigurations", false, ""),
            ])
        + group(
            "networking.k8s.io",
            [
                ("IPAddress", "ipaddresses", false, "ip"), ("Ingress", "ingresses", true, "ing"),
                ("IngressClass", "ingressclasses", false, ""), ("NetworkPolicy", "networkpolicies", true, "netpol"),
                ("ServiceCIDR", "servicecidrs", false, ""),
            ])
        + group("node.k8s.io", [("RuntimeClass", "runtimeclasses", false, "")])
        + group("policy", [("PodDisruptionBudget", "poddisruptionbudgets", true, "pdb")])
        + group(
            "rbac.authorization.k8s.io",
            [
                ("ClusterRole", "clusterroles", false, ""), ("ClusterRoleBinding", "clusterrolebindings", false, ""),
                ("Role", "roles", true, ""), ("RoleBinding", "rolebindings", true, ""),
            ])
        + group(
            "resource.k8s.io",
            [
                ("DeviceClass", "deviceclasses", false, ""), ("ResourceClaim", "resourceclaims", true, ""),
                ("ResourceClaimTemplate", "resourceclaimtemplates", true, ""),
                ("ResourceSlice", "resourceslices", false, ""),
            ])
        + group("scheduling.k8s.io", [("PriorityClass", "priorityclasses", false, "pc")])
        + group(
            "storage.k8s.io",
            [
                ("CSIDriver", "csidrivers", false, ""), ("CSINode", "csinodes", false, ""),
                ("CSIStorageCapacity", "csistoragecapacities", true, ""),
                ("StorageClass", "storageclasses", false, "sc"),
                ("VolumeAttachment", "volumeattachments", false, ""),
                ("VolumeAttributesClass", "volumeattributesclasses", false, "vac"),
            ])
        + group(
            "admissionregistration.k8s.io",
            [
                ("MutatingAdmissionPolicy", "mutatingadmissionpolicies", false, ""),
                ("MutatingAdmissionPolicyBinding", "mutatingadmissionpolicybindings", false, ""),
                ("MutatingWebhookConfiguration", "mutatingwebhookconfigurations", false, ""),
                ("ValidatingAdmissionPolicy", "validatingadmissionpolicies", false, ""),
                ("ValidatingAdmissionPolicyBinding", "validatingadmissionpolicybindings", false, ""),
                ("ValidatingWebhookConfiguration", "validatingwebhookconfigurations", false, ""),
            ])
        + group("apiextensions.k8s.io", [("CustomResourceDefinition", "customresourcedefinitions", false, "crd,crds")])
        + group("apiregistration.k8s.io", [("APIService", "apiservices", false, "")])

    /// Paths that differ from the plural name, by the full name of the resource.
    private static let exceptions: [String: String] = [
        "nodes": "minions", "ingresses.networking.k8s.io": "ingress", "replicationcontrollers": "controllers",
        "services": "services/specs", "endpoints": "services/endpoints",
        // These two extension servers have their group in the path.
        "customresourcedefinitions.apiextensions.k8s.io": "apiextensions.k8s.io/customresourcedefinitions",
        "apiservices.apiregistration.k8s.io": "apiregistration.k8s.io/apiservices",
    ]

    private static func group(
        _ group: String, _ kinds: [(kind: String, plural: String, isNamespaced: Bool, short: String)]
    ) -> [Entry] {
        kinds.map { kind in
            let fullName = group.isEmpty ? kind.plural : "\(kind.plural).\(group)"
            return Entry(
                kind: kind.kind,
                resource: Resource(
                    group: group, name: kind.plural, isNamespaced: kind.isNamespaced,
                    path: exceptions[fullName] ?? kind.plural),
                shortNames: kind.short.split(separator: ",").map(String.init))
        }
    }

    /// The kind of this group and name, or nil.
    package static func kind(group: String, kind: String) -> Entry? {
        all.first { $0.kind == kind && $0.resource.group == group }
    }

    /// The kind of this group and plural name, or nil.
    package static func kind(group: String, plural: String) -> Entry? {
        all.first { $0.resource.name == plural && $0.resource.group == group }
    }

    /// Finds the kind for a word that a user typed. See `matches`.
    package static func kind(named word: String) -> Entry? {
        all.first { matches(word, names: [$0.resource.name, $0.kind.lowercased()] + $0.shortNames, $0.resource.group) }
    }

    /// True if a word is one of these names, as kubectl reads it: in any case, and perhaps followed by the group or by
    /// a version and the group (`deployment.apps`, `deployments.v1.apps`, `pods.v1.`). A group may lack its last parts.
    package static func matches(_ word: String, names: some Sequence<String>, _ group: String) -> Bool {
        let parts = word.lowercased().split(separator: ".", omittingEmptySubsequences: false)
        guard names.contains(String(parts[0])) else { return false }

        let groupParts = group.split(separator: ".", omittingEmptySubsequences: false)
        let rest = parts.dropFirst()
        let hasVersion = rest.count > 1 && parts[1].first == "v" && parts[1].dropFirst().first?.isNumber == true
        return groupParts.starts(with: rest) || hasVersion && groupParts.starts(with: rest.dropFirst())
    }

    /// The kind with this path below the store's prefix, or nil.
    package static func kind(path: String) -> Entry? { byPath[path] }

    private static let byPath = Dictionary(all.map { ($0.resource.path, $0) }) { first, _ in first }
}
