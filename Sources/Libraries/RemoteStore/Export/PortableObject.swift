/// Makes a manifest for another cluster from an object that an API server stored as protobuf.
struct PortableObject {
    /// These resources describe one cluster's machines, or its work in progress.
    private static let generatedResources: Set<String> = [
        "events", "leases", "leasecandidates", "nodes", "csinodes", "csistoragecapacities", "volumeattachments",
        "ipaddresses", "resourceslices", "certificatesigningrequests", "podcertificaterequests", "storageversions",
    ]
    /// Both Kubernetes and its users create objects of these resources, without an owner.
    private static let sharedResources: Set<String> = [
        "endpoints", "endpointslices", "configmaps", "secrets", "services", "servicecidrs", "namespaces", "roles",
        "rolebindings", "clusterroles", "clusterrolebindings", "flowschemas", "prioritylevelconfigurations",
        "priorityclasses",
    ]
    /// Controllers record their progress in these annotations, and would trust them in the other cluster.
    private static let progressAnnotations: Set<String> = [
        "deployment.kubernetes.io/revision", "deprecated.daemonset.template.generation",
        "pv.kubernetes.io/bind-completed", "pv.kubernetes.io/bound-by-controller", "volume.kubernetes.io/selected-node",
        "kubernetes.io/service-account.uid", "batch.kubernetes.io/job-tracking",
    ]

    private var stored: Unstructured
    private let resourceName: String
    /// The entries of `managedFields`, other than those for the status.
    private let managers: [JSONValue]

    init(_ stored: Unstructured, in resource: Resource) {
        self.stored = stored
        resourceName = resource.name
        managers = (stored["metadata"]?["managedFields"]?.array ?? []).filter { $0["subresource"]?.string != "status" }
    }

    /// Takes the API version that the clients used, if the stored bytes have the same fields in it.
    ///
    /// In the release that makes a kind stable, an API server still stores the beta version, which it may not serve.
    mutating func adoptVersionOfClients(bytes: [UInt8]) {
        let versions = Set(managers.compactMap { $0["apiVersion"]?.string })
        guard stored.apiVersion.contains("beta"), versions.count == 1, let version = versions.first else { return }

        var renamed = stored
        renamed.apiVersion = version
        var decoder = ProtobufDecoder(table: .kubernetes)
        if (try? decoder.object(bytes, as: version)) == renamed { stored = renamed }
    }

    /// True if a cluster creates such an object by itself. In doubt it is false, so that the object is exported.
    var isGenerated: Bool {
        if Self.generatedResources.contains(resourceName) { return true }

        let owners = stored["metadata"]?["ownerReferences"]?.array ?? []
        if let controller = owners.first(where: { $0["controller"]?.bool == true }) {
            // A controller would create these again, but with another password or with an empty volume.
            let holdsData = resourceName == "secrets" || resourceName == "persistentvolumeclaims"
            return !holdsData || ["Pod", "Node"].contains(controller["kind"]?.string ?? "")
        }

        let isUntouched = managers.allSatisfy { FieldManager.isKubernetes($0["manager"]?.string ?? "") }
        if resourceName == "serviceaccounts" {
            let hasSettings = stored["imagePullSecrets"] != nil || stored["automountServiceAccountToken"] != nil
            return stored.name == "default" && isUntouched && !hasSettings
        }
        return Self.sharedResources.contains(resourceName) && !managers.isEmpty && isUntouched
    }

    /// What the user should know before applying the manifest; nil for most objects.
    var warning: String? {
        if resourceName == "jobs" { return "the Job runs again when it is applied" }
        if isToken { return "it gets a new token, and is deleted unless its ServiceAccount is applied first" }

        guard resourceName == "persistentvolumeclaims", let volume = stored["spec"]?["volumeName"]?.string else {
            return nil
        }
        return "the claim is bound to the volume \(volume), whose data is not exported. It waits for a volume of that "
            + "name; remove spec.volumeName to get an empty one"
    }

    /// The object without what only its own cluster can use.
    var manifest: Unstructured {
        var object = stored
        ApplyPlan.removeServerFields(&object)
        object["metadata"]?["ownerReferences"] = .none
        object.annotations = object.annotations.filter { !Self.progressAnnotations.contains($0.key) }

        switch resourceName {
        case "services": removeAllocations(from: &object)
        case "jobs": removeGeneratedSelector(from: &object)
        case "secrets" where isToken: object["data"] = .none
        case "pods":
            if chosen("nodeName").isEmpty { object["spec"]?["nodeName"] = .none }
            object["spec"]?["ephemeralContainers"] = .none
        case "persistentvolumes":
            // With the old UID, the volume would count as released, and could be erased.
            for field in ["uid", "resourceVersion"] { object["spec"]?["claimRef"]?[field] = .none }
        default: break
        }
        return object
    }

    private var isToken: Bool { stored["type"]?.string == "kubernetes.io/service-account-token" }

    /// The managers' records of a field of the specification. A value that the API server allocated has none.
    private func chosen(_ field: String) -> [JSONValue] {
        managers.flatMap { ($0["fieldsV1"]?["f:spec"]?["f:" + field]).map { [$0] } ?? [] }
    }

    private func removeAllocations(from service: inout Unstructured) {
        var fields = ["clusterIPs", "ipFamilies", "healthCheckNodePort"]
        if service["spec"]?["clusterIP"]?.string != "None" { fields.append("clusterIP") }
        for field in fields where chosen(field).isEmpty { service["spec"]?[field] = .none }

        guard var ports = service["spec"]?["ports"]?.array else { return }
        for (index, port) in ports.enumerated() {
            let key = #"k:{"port":\#(port["port"]?.integer ?? 0),"protocol":"\#(port["protocol"]?.string ?? "")"}"#
            let isChosen = chosen("ports").contains { $0[key]?["f:nodePort"] != nil }
            if !isChosen { ports[index]["nodePort"] = .none }
        }
        service["spec"]?["ports"] = .array(ports)
    }

    /// An API server refuses a Job whose selector has the UID of another.
    private func removeGeneratedSelector(from job: inout Unstructured) {
        guard job["spec"]?["manualSelector"]?.bool != true else { return }

        job["spec"]?["selector"] = .none
        for label in ["controller-uid", "batch.kubernetes.io/controller-uid"] {
            job.labels[label] = nil
            job["spec"]?["template"]?["metadata"]?["labels"]?[label] = .none
        }
    }
}
