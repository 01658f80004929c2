import MartletPrimitives
import RemoteStore

/// The terminating objects that wait for an operator. It has no I/O.
///
/// If the operator is restored, it finishes their deletion and erases what they represent, such as a database's
/// volumes.
struct PendingFinalizers {
    private static let workloads: Set<String> = [
        "deployments", "statefulsets", "daemonsets", "replicasets", "replicationcontrollers", "jobs", "cronjobs",
        "pods",
    ]

    /// The waiting objects, sorted by key.
    let objects: [StoredObject]

    /// - Parameter live: Values of the target.
    init(among live: some Sequence<StoredObject>) {
        objects = live.filter { $0.isTerminating && !Self.foreign(of: $0).isEmpty }.sorted { $0.key < $1.key }
    }

    /// Finds the objects whose operators some deletions wait for: the terminating objects themselves, their contents,
    /// and the dependents of a deletion in the foreground.
    ///
    /// - Parameter others: The target's objects that have finalizers.
    init(holdingUp terminating: [StoredObject], among others: [StoredObject], in registry: Registry) {
        var found: [Bytes: StoredObject] = [:]
        var waiting = terminating
        while let object = waiting.popLast() {
            guard found.updateValue(object, forKey: object.key) == nil, Self.waitsForOthers(object) else { continue }
            waiting += others.filter { other in
                let isDependent = other.relations?.ownerUIDs.contains(object.relations?.uid ?? "") == true
                return isDependent && other.isTerminating
                    || registry.containers(of: other.location).contains(object.key)
            }
        }
        objects = found.values.filter { !Self.foreign(of: $0).isEmpty }.sorted { $0.key < $1.key }
    }

    /// True if the object's deletion finishes only after that of other objects.
    static func waitsForOthers(_ object: StoredObject) -> Bool {
        object.location?.isContainer == true || object.relations?.finalizers.contains("foregroundDeletion") == true
    }

    /// True for an object that makes pods run.
    static func isWorkload(_ location: ObjectLocation?) -> Bool { workloads.contains(location?.builtInName ?? "") }

    /// True for Kubernetes' own finalizers. They protect data or free resources, and an accidental deletion never
    /// removes their controllers.
    static func isOfKubernetes(_ finalizer: String) -> Bool {
        let domain = "." + finalizer.prefix(beforeByte: "/")
        return [".orphan", ".foregroundDeletion", ".kubernetes", ".external-attacher"].contains(domain)
            || domain.hasSuffix(".kubernetes.io") || domain.hasSuffix(".k8s.io")
    }

    /// Refuses a plan that restores workloads while objects wait for an operator, because one of the workloads may be
    /// that operator. Returns nil otherwise.
    ///
    /// - Parameter precaution: The advice on what to do before the deletion finishes.
    func refusal(of plan: UndeletePlan, precaution: String) -> UndeleteError? {
        // A namespace with a waiting object never finishes terminating by itself, so its omitted workloads count too.
        let held = plan.omissions.filter { if case .containerIsTerminating = $0.reason { true } else { false } }
        let woken = (plan.objects(.comesBack) + held.flatMap(\.objects)).filter { Self.isWorkload($0.location) }
        guard !woken.isEmpty, !objects.isEmpty else { return nil }

        let registry = plan.selection.scope.registry
        let danger =
            "If its operator is among the workloads that would come back "
            + "(\(UndeleteReport.names(woken.map { registry.title(of: $0.key) }))), it would erase what the object "
            + "stands for."
        return .failure(advice(in: registry, precaution: precaution, danger: danger))
    }

    /// Names the first waiting object, and has a line with a command for each. There must be such an object.
    func advice(
        in registry: Registry, precaution: String,
        danger: String = "Do not wait for its operator, which erases what the object stands for."
    ) -> String {
        var text = "\(registry.title(of: objects[0].key)) waits for the finalizer "
        text += Self.foreign(of: objects[0])[0].element
        if objects.count > 1 { text += ", and \(objects.count - 1) more wait likewise" }
        text +=
            ". \(danger) \(precaution)Let the deletion finish without the operator, and then run `undelete`. The "
            + "objects of the deletion come back as they were before it:"
        return ([text] + objects.map { "  " + Self.removalCommand(from: $0) }).joined(separator: "\n")
    }

    /// The object's finalizers that are not Kubernetes' own, with their positions in its list.
    private static func foreign(of object: StoredObject) -> [(offset: Int, element: String)] {
        (object.relations?.finalizers ?? []).enumerated().filter { !isOfKubernetes($0.element) }
    }

    /// The command that removes the operators' finalizers. Its patch fails if their positions have changed meanwhile,
    /// so it never removes another finalizer.
    private static func removalCommand(from object: StoredObject) -> String {
        let operations: [JSONValue] = foreign(of: object).reversed().flatMap { position, name -> [JSONValue] in
            let path = JSONValue.string("/metadata/finalizers/\(position)")
            return [["op": "test", "path": path, "value": .string(name)], ["op": "remove", "path": path]]
        }
        let patch = String(decoding: JSONValue.array(operations).bytes, as: UTF8.self)

        guard let location = object.location,
            let words = objectWords(
                kind: location.resource.fullName, name: location.name, namespace: location.namespace)
        else { return "# One object has a name that cannot be typed. Remove its finalizers with `kubectl edit`." }
        return "kubectl patch \(words) --type=json -p \(shellWord(patch))"
    }
}
