/// The fields that relate a stored object to other objects, and that show whether it is being deleted. Fields that do
/// not apply to the object's kind keep their defaults.
///
/// The numbers of the protobuf fields are those of `generated.proto` in Kubernetes' `api` and `apimachinery`.
package struct ObjectRelations: Sendable, Equatable {
    package var apiVersion = ""
    /// Empty if the object has none.
    package var uid = ""
    package var ownerUIDs: [String] = []
    package var ownerKinds: [String] = []
    package var hasController = false
    /// True if the object has a `deletionTimestamp`.
    package var isTerminating = false
    /// The time at which the deletion was requested, in seconds since 1970.
    package var deletionSeconds: Int?
    /// The finalizers for which a deletion of the object waits.
    package var finalizers: [String] = []
    /// The UID of a PersistentVolume's claim.
    package var claimUID: String?
    /// A PersistentVolume's claim, as `NAMESPACE/NAME`.
    package var claim: String?
    /// True for a PersistentVolume whose reclaim policy erases the data when its claim is deleted.
    package var erasesData = false
    /// The name of a PersistentVolumeClaim's volume.
    package var volume: String?
    /// The Service of an IPAddress, as `NAMESPACE/NAME`.
    package var service: String?
    /// A Service's node ports, including the port for health checks.
    package var nodePorts: [Int] = []
    package var clusterIPs: [String] = []
    package var isLoadBalancer = false
    /// A Node's pod address ranges, in CIDR notation.
    package var podRanges: [String] = []
    /// True for a Job or a Pod that has succeeded or failed.
    package var isFinished = false
    /// True if Kubernetes removes the object by itself: a finished Pod, a finished Job with a time to live, or the
    /// APIService that the API server keeps for a definition.
    package var isDisposable = false
    /// True for a suspended Job or CronJob.
    package var isSuspended = false
    /// True for a ReplicaSet with zero replicas.
    package var isScaledToZero = false
    /// The time of a Lease's last renewal, in seconds since 1970.
    package var renewSeconds: Int?
    /// The name of the ServiceAccount, if the object is a Secret with its token.
    package var account: String?
    /// The Helm release that has installed the object, as `NAMESPACE/NAME`.
    package var helmRelease: String?
    /// The events at which Helm runs the object as a hook, with commas between them.
    package var helmHook: String?
    /// The status of a Helm release record, such as `deployed`.
    package var helmStatus: String?
    /// The name that the installing tool has given to all objects of one application.
    package var application: String?
    /// The names of a CustomResourceDefinition's versions.
    package var versions: [String] = []

    /// The labels that name an application, in order of preference. They come from Flux, k3s' manifests, kubectl's
    /// apply sets, and Kubernetes' recommended labels, which Argo CD uses too.
    private static let applicationLabels = [
        "kustomize.toolkit.fluxcd.io/name", "objectset.rio.cattle.io/hash", "applyset.kubernetes.io/part-of",
        "app.kubernetes.io/instance", "app.kubernetes.io/part-of",
    ]

    /// Returns nil if the value cannot be read: it is encrypted, in an unknown format, or no object.
    package init?(_ bytes: [UInt8]) {
        guard StoredForm(bytes) == .plain else { return nil }
        if ObjectHeader.isProtobuf(bytes) {
            guard ProtobufFields.forEach(in: bytes[4...], { _, _ in true }) else { return nil }
            read(ProtobufMessage(bytes: bytes[4...]))
        } else {
            guard let fields = try? ObjectFormat.parse(bytes) else { return nil }
            read(JSONValue.object(fields))
        }
    }

    init(fields: JSONValue) { read(fields) }

    private mutating func read(_ object: JSONValue) {
        apiVersion = object["apiVersion"]?.string ?? ""
        let metadata = object["metadata"]
        uid = metadata?["uid"]?.string ?? ""
        for owner in metadata?["ownerReferences"]?.array ?? [] {
            ownerUIDs.append(owner["uid"]?.string ?? "")
            ownerKinds.append(owner["kind"]?.string ?? "")
            if owner["controller"]?.bool == true { hasController = true }
        }

        if let time = metadata?["deletionTimestamp"]?.string {
            let grace = metadata?["deletionGracePeriodSeconds"]?.integer
            noteDeletion(due: ObjectHeader.seconds(parsing: time), graceSeconds: grace)
        }
        finalizers = (metadata?["finalizers"]?.array ?? []).map { $0.string ?? "" }

        readLabelsAndAnnotations(
            label: { metadata?["labels"]?[$0]?.string }, annotation: { metadata?["annotations"]?[$0]?.string })
        if object["type"]?.string != "kubernetes.io/service-account-token" { account = nil }

        guard let spec = object["spec"] else { return }
        func texts(_ single: String, _ list: String) -> [String] {
            ([spec[single]?.string] + (spec[list]?.array ?? []).map(\.string)).compactMap { $0 }
        }

        switch (apiVersion.prefix { $0 != "/" }, object["kind"]?.string ?? "") {
        case ("v1", "PersistentVolume"):
            let reference = spec["claimRef"]
            noteClaim(
                ["namespace", "name", "uid"].map { reference?[$0]?.string ?? "" },
                policy: spec["persistentVolumeReclaimPolicy"]?.string ?? "")
        case ("v1", "PersistentVolumeClaim"): volume = Self.unlessEmpty(spec["volumeName"]?.string)
        case ("v1", "Node"): podRanges = Self.addresses(texts("podCIDR", "podCIDRs"))
        case ("v1", "Pod"): notePodPhase(object["status"]?["phase"]?.string ?? "")
        case ("apps", "ReplicaSet"): isScaledToZero = spec["replicas"]?.integer == 0
        case ("batch", "CronJob"): isSuspended = spec["suspend"]?.bool == true
        case ("batch", "Job"):
            isSuspended = spec["suspend"]?.bool == true
            let conditions = (object["status"]?["conditions"]?.array ?? []).filter { $0["status"]?.string == "True" }
            noteJob(
                conditions.compactMap { $0["type"]?.string }, expires: spec["ttlSecondsAfterFinished"]?.integer != nil)
        case ("coordination.k8s.io", "Lease"):
            noteRenewal(spec["renewTime"]?.string.flatMap(ObjectHeader.seconds(parsing:)))
        case ("v1", "Service"):
            clusterIPs = Self.addresses(texts("clusterIP", "clusterIPs"))
            isLoadBalancer = spec["type"]?.string == "LoadBalancer"
            let ports = (spec["ports"]?.array ?? []).map { $0["nodePort"] } + [spec["healthCheckNodePort"]]
            noteNodePorts(ports.map { $0?.integer })
        case ("networking.k8s.io", "IPAddress"):
            let parent = spec["parentRef"]
            noteParent(["resource", "namespace", "name"].map { parent?[$0]?.string ?? "" })
        case ("apiextensions.k8s.io", "CustomResourceDefinition"):
            versions = (spec["versions"]?.array ?? []).compactMap { $0["name"]?.string }
        default: break
        }
    }

    private mutating func read(_ envelope: ProtobufMessage) {
        apiVersion = envelope[1].text(1)
        let metadata = envelope[2][1]
        uid = metadata.text(5)
        for owner in metadata.all(13) {
            ownerUIDs.append(owner.text(4))
            ownerKinds.append(owner.text(1))
            if owner.number(6) == 1 { hasController = true }
        }

        if let time = metadata.all(9).first { noteDeletion(due: time.number(1), graceSeconds: metadata.number(10)) }
        finalizers = metadata.all(14).map(\.string)

        let labels = metadata.all(11)
        let annotations = metadata.all(12)
        readLabelsAndAnnotations(label: { Self.entry($0, in: labels) }, annotation: { Self.entry($0, in: annotations) })
        if account != nil, envelope[2].text(3) != "kubernetes.io/service-account-token" { account = nil }

        let spec = envelope[2][2]
        func texts(_ single: Int, _ list: Int) -> [String] { (spec.all(single) + spec.all(list)).map(\.string) }

        switch (apiVersion.prefix { $0 != "/" }, envelope[1].text(2)) {
        case ("v1", "PersistentVolume"):
            noteClaim([2, 3, 4].map(spec[4].text(_:)), policy: spec.text(5))
        case ("v1", "PersistentVolumeClaim"): volume = Self.unlessEmpty(spec.text(3))
        case ("v1", "Node"): podRanges = Self.addresses(texts(1, 7))
        case ("v1", "Pod"): notePodPhase(envelope[2][3].text(1))
        case ("apps", "ReplicaSet"): isScaledToZero = spec.number(1) == 0
        case ("batch", "CronJob"): isSuspended = spec.number(4) == 1
        case ("batch", "Job"):
            isSuspended = spec.number(10) == 1
            let conditions = envelope[2][3].all(1).filter { $0.text(2) == "True" }
            noteJob(conditions.map { $0.text(1) }, expires: spec.number(8) != nil)
        case ("coordination.k8s.io", "Lease"): noteRenewal(spec[4].number(1))
        case ("v1", "Service"):
            clusterIPs = Self.addresses(texts(3, 18))
            isLoadBalancer = spec.text(4) == "LoadBalancer"
            noteNodePorts(spec.all(1).map { $0.number(5) } + [spec.number(12)])
        case ("networking.k8s.io", "IPAddress"):
            noteParent([2, 3, 4].map(spec[1].text(_:)))
        case ("apiextensions.k8s.io", "CustomResourceDefinition"):
            versions = spec.all(7).map { $0.text(1) }
        default: break
        }
    }

    /// Computes when the deletion was requested. `due` is the `deletionTimestamp`, which is the end of the grace
    /// period.
    private mutating func noteDeletion(due: Int64?, graceSeconds: Int64?) {
        isTerminating = true
        guard let due, case let seconds = due &- (graceSeconds ?? 0), 0..<1 << 36 ~= seconds else { return }
        deletionSeconds = Int(seconds)
    }

    private mutating func readLabelsAndAnnotations(label: (String) -> String?, annotation: (String) -> String?) {
        account = annotation("kubernetes.io/service-account.name")
        isDisposable = label("kube-aggregator.kubernetes.io/automanaged") != nil

        helmHook = annotation("helm.sh/hook")
        if label("owner") == "helm" { helmStatus = label("status") }
        if let name = annotation("meta.helm.sh/release-name") {
            helmRelease = "\(annotation("meta.helm.sh/release-namespace") ?? "")/\(name)"
        }

        application = annotation("argocd.argoproj.io/tracking-id").map { String($0.prefix { $0 != ":" }) }
        for name in Self.applicationLabels where application == nil { application = label(name) }
    }

    /// - Parameter names: The claim's namespace, name and UID.
    private mutating func noteClaim(_ names: [String], policy: String) {
        if !names[1].isEmpty { claim = "\(names[0])/\(names[1])" }
        claimUID = Self.unlessEmpty(names[2])
        erasesData = !policy.isEmpty && policy != "Retain"
    }

    private mutating func notePodPhase(_ phase: String) {
        isFinished = phase == "Succeeded" || phase == "Failed"
        isDisposable = isFinished
    }

    /// - Parameter conditions: The types of the Job's conditions whose status is `True`.
    private mutating func noteJob(_ conditions: [String], expires: Bool) {
        isFinished = conditions.contains("Complete") || conditions.contains("Failed")
        isDisposable = isFinished && expires
    }

    private mutating func noteRenewal(_ seconds: Int64?) {
        if let seconds, 0..<1 << 36 ~= seconds { renewSeconds = Int(seconds) }
    }

    /// The distinct addresses, sorted. `None`, which marks a headless Service, is not an address.
    private static func addresses(_ texts: [String]) -> [String] { Set(texts).subtracting(["", "None"]).sorted() }

    private static func unlessEmpty(_ text: String?) -> String? { text == "" ? nil : text }

    private static func entry(_ name: String, in map: [ProtobufMessage]) -> String? {
        map.first { $0[1].bytes.elementsEqual(name.utf8) }?.text(2)
    }

    private mutating func noteNodePorts(_ ports: [Int64?]) {
        nodePorts = ports.compactMap { $0 }.filter { $0 > 0 }.map { Int($0) }
    }

    /// - Parameter names: The parent's resource, namespace and name.
    private mutating func noteParent(_ names: [String]) {
        if names[0] == "services" { service = "\(names[1])/\(names[2])" }
    }
}

/// A protobuf message whose fields are looked up by number. A missing field is an empty one.
struct ProtobufMessage {
    let bytes: ArraySlice<UInt8>

    subscript(wanted: Int) -> ProtobufMessage { all(wanted).last ?? ProtobufMessage(bytes: []) }

    func all(_ wanted: Int) -> [ProtobufMessage] {
        var found: [ProtobufMessage] = []
        _ = ProtobufFields.forEach(in: bytes) { number, field in
            if number == wanted, case .bytes(let content) = field { found.append(ProtobufMessage(bytes: content)) }
            return true
        }
        return found
    }

    var string: String { String(decoding: bytes, as: UTF8.self) }

    func text(_ wanted: Int) -> String { self[wanted].string }

    func number(_ wanted: Int) -> Int64? {
        var found: Int64?
        _ = ProtobufFields.forEach(in: bytes) { number, field in
            if number == wanted, case .number(let value) = field { found = Int64(bitPattern: value) }
            return true
        }
        return found
    }
}
