import MartletPrimitives
import RemoteStore
import Testing

@testable import MartletUndelete

@Suite("undelete: it does no harm, and what comes back stays") struct UndeleteHarmTests {
    private typealias Samples = UndeleteSamples

    private static let shop = Samples.object("namespaces/shop")
    private static let claim = makeClaim(uid: "old")
    private static let volume = makeVolume(of: "old")

    private static func makeClaim(uid: String, owners: [String] = [], isTerminating: Bool = false) -> StoredObject {
        Samples.object(
            "persistentvolumeclaims/shop/data",
            Samples.value(
                uid: uid, owners: owners, isTerminating: isTerminating, kind: "PersistentVolumeClaim",
                spec: ["volumeName": "disk"]))
    }

    private static func makeVolume(of uid: String, isTerminating: Bool = false) -> StoredObject {
        let spec: JSONValue = [
            "persistentVolumeReclaimPolicy": "Delete",
            "claimRef": ["namespace": "shop", "name": "data", "uid": .string(uid)],
        ]
        return Samples.object(
            "persistentvolumes/disk",
            Samples.value(uid: "disk", isTerminating: isTerminating, kind: "PersistentVolume", spec: spec))
    }

    private func plan(_ path: String, _ source: [StoredObject], live: [StoredObject] = []) -> UndeletePlan {
        let selection = UndeleteSelection(Samples.scope(path), objects: source)
        var circumstances = UndeletePlan.TargetFacts(hasGarbageCollector: true)
        for object in live { circumstances.addresses.add(object) }

        let related = Set(selection.relatedKeys)
        return UndeletePlan(
            selection, live: Samples.byKey(live.filter { related.contains($0.key) }), limits: TransactionLimits(),
            circumstances: circumstances)
    }

    private func written(_ plan: UndeletePlan) -> [String] { plan.transactions.joined().map { Samples.path($0.key) } }

    private func notes(_ plan: UndeletePlan) -> String {
        let state = SourceState(title: "it", flags: "", choice: SourceChoice(revision: 7, reason: .named))
        return UndeleteReport(source: state, plan: plan, doubtCount: 0, targetRevision: 9).notes.joined(separator: "\n")
    }

    @Test(
        "in no state is a claim or a volume written without the other, or a volume that Kubernetes could erase",
        arguments: [
            "persistentvolumes/disk", "persistentvolumeclaims/shop/data", "namespaces/shop", "persistentvolumes/",
        ])
    func pairs(path: String) throws {
        let claims: [[StoredObject]] = [
            [], [Self.claim], [Self.makeClaim(uid: "new")], [Self.makeClaim(uid: "old", isTerminating: true)],
            [Self.makeClaim(uid: "old", owners: ["namespaces/gone"])],
        ]
        let volumes: [[StoredObject]] = [
            [], [Self.volume], [Self.makeVolume(of: "new")], [Self.makeVolume(of: "old", isTerminating: true)],
        ]
        let states: [[StoredObject]] = claims.flatMap { claim in volumes.map { claim + $0 } }

        for source in states {
            for live in states + states.map({ $0 + [Self.shop] }) {
                let plan = plan(path, source + [Self.shop, Samples.object("namespaces/gone")], live: live)
                let writes = plan.transactions.joined().filter { $0.isClaim || $0.isVolume }
                    .map { Samples.object(Samples.path($0.key), $0.value ?? Bytes()) }
                guard !writes.isEmpty else { continue }

                let claim = try #require((live + writes).first { $0.isClaim })
                let volume = try #require((live + writes).first { $0.isVolume })
                #expect(volume.relations?.claimUID == claim.relations?.uid)
                #expect(!claim.isTerminating)
                #expect(!volume.isTerminating)
                #expect(!writes.contains { $0.relations?.erasesData == true })
            }
        }

        let both = written(plan(path, [Self.shop, Self.claim, Self.volume], live: [Self.shop]))
        #expect(both == ["persistentvolumeclaims/shop/data", "persistentvolumes/disk"])
    }

    @Test("a volume is dropped if somebody makes a new claim between the plan and the write")
    func race() {
        let rest = UndeletePlan.remainder(
            of: [Self.shop, Self.claim, Self.volume], besides: [Self.makeClaim(uid: "new")], in: Samples.registry)
        #expect(rest.map(\.key) == [Self.shop.key])
    }

    @Test(
        "an address in use keeps its object away",
        arguments: [
            (#"{"clusterIP":"10.0.0.9"}"#, #"{"clusterIPs":["fd00::1","10.0.0.9"]}"#, true),
            (#"{"clusterIP":"None"}"#, #"{"clusterIP":"None"}"#, false),
            (#"{"ports":[{"nodePort":30080}]}"#, #"{"healthCheckNodePort":30080}"#, true),
            (#"{"ports":[{"nodePort":30080}]}"#, #"{"ports":[{"nodePort":30081}]}"#, false),
            (#"{"podCIDR":"10.42.1.0/24"}"#, #"{"podCIDRs":["10.42.0.0/23"]}"#, true),
            (#"{"podCIDR":"10.42.2.0/24"}"#, #"{"podCIDRs":["10.42.0.0/23","a2a:200::/24"]}"#, false),
        ])
    func addresses(old: String, other: String, isTaken: Bool) throws {
        let isNode = old.hasPrefix(#"{"pod"#)
        let folder = isNode ? "minions/" : "services/specs/shop/"
        func object(_ name: String, _ spec: String) throws -> StoredObject {
            Samples.object(
                folder + name,
                Samples.value(uid: name, kind: isNode ? "Node" : "Service", spec: try JSONValue(parsing: spec.utf8)))
        }

        let plan = plan(folder + "a", [try object("a", old)], live: [try object("b", other)])
        #expect(written(plan).isEmpty == isTaken)
        #expect(plan.hasBlockedKeys == isTaken)
    }

    @Test("the plan names the Jobs that run again, a replaced object, and the restart only if an owner comes back")
    func advice() {
        func job(_ name: String, _ condition: String) -> StoredObject {
            let status: JSONValue = ["conditions": [["type": .string(condition), "status": "True"]]]
            let value: JSONValue = ["apiVersion": "batch/v1", "kind": "Job", "spec": [:], "status": status]
            return Samples.object("jobs/shop/" + name, Bytes(value.bytes))
        }

        let source = [Self.shop, job("done", "Complete"), job("open", "Other"), Samples.object("configmaps/shop/a")]
        let successor = Samples.object("configmaps/shop/a", Samples.value(uid: "new"))

        let replaced = plan("namespaces/shop", source, live: [successor])
        #expect(replaced.fate(of: successor.key) == .replaced)
        #expect(notes(replaced).contains("will run again: shop/open."))
        #expect(notes(replaced).contains("with --to-revision 7: shop/a."))
        #expect(!notes(replaced).contains("Restart"))

        let pod = Samples.object("pods/shop/a", owners: "configmaps/shop/a")
        #expect(notes(plan("namespaces/shop", source + [pod])).contains("Restart the controller manager"))
    }

    @Test("an account precedes its token, also if a workload's tree has the account")
    func accounts() throws {
        let annotations: JSONValue = ["kubernetes.io/service-account.name": "ci"]
        let token: JSONValue = [
            "type": "kubernetes.io/service-account-token", "metadata": ["annotations": annotations],
        ]

        let order = written(
            plan(
                "namespaces/shop",
                [
                    Self.shop, Samples.object("secrets/shop/plain", Bytes(token.bytes)),
                    Samples.object("secrets/shop/hidden", Samples.encrypted("a")),
                    Samples.object("statefulsets/shop/a"),
                    Samples.object("serviceaccounts/shop/ci", owners: "statefulsets/shop/a"),
                ]))
        #expect(order.suffix(3) == ["serviceaccounts/shop/ci", "secrets/shop/hidden", "secrets/shop/plain"])
    }

    @Test("only the middle of a tree waits for its owners, and a removal has its real cause")
    func trees() {
        let top = Samples.object("configmaps/shop/top")
        let middle = Samples.object("deployments/shop/web", owners: "configmaps/shop/top")
        let leaf = Samples.object("replicasets/shop/web-1", owners: "deployments/shop/web")
        let history = Samples.object("controllerrevisions/shop/a", owners: "deployments/shop/web")
        let all = [Self.shop, top, middle, leaf, history]

        let whole = plan("namespaces/shop", all)
        #expect(whole.awaitingOwners.map { whole.selection.objects[$0].key } == [middle.key])
        #expect(plan("deployments/shop/web", all, live: [Self.shop, top]).awaitingOwners.isEmpty)

        let orphaned = Samples.object("deployments/shop/web", Samples.value(uid: "deployments/shop/web"))
        #expect(plan("configmaps/shop/top", all, live: [Self.shop, orphaned]).awaitingOwners.isEmpty)

        func cause(_ object: StoredObject, besides now: StoredObject...) -> RemovalCause {
            whole.causeOfRemoval(of: object.key, now: Samples.byKey(now))
        }

        #expect(cause(top) == .container(Self.shop.key))
        #expect(cause(leaf, besides: Self.shop) == .request)
        #expect(cause(leaf, besides: Self.shop, top) == .collector)
        #expect(cause(history, besides: Self.shop, top, middle) == .ordinary)
    }

    @Test("an edit of protobuf changes one field, and its inverse gives the same bytes")
    func protobuf() throws {
        func field(_ number: UInt8, _ content: [UInt8]...) -> [UInt8] {
            let bytes = Array(content.joined())
            let length =
                bytes.count < 128 ? [UInt8(bytes.count)] : [UInt8(bytes.count % 128) | 128, UInt8(bytes.count / 128)]
            return [number << 3 | 2] + length + bytes
        }

        func text(_ number: UInt8, _ text: String) -> [UInt8] { field(number, Array(text.utf8)) }

        func volume(policy: String, ending: [UInt8] = []) -> [UInt8] {
            let owner = field(13, text(4, String(repeating: "o", count: 100)))
            let metadata = field(1, text(5, "uid"), [7 << 3, 0x81, 1], ending, owner, text(14, "finalizer"))
            let spec = field(
                2, field(4, text(2, "shop"), text(3, "data"), text(4, "c")), text(5, policy), text(6, "class"))
            return ObjectHeader.protobufMagic + field(1, text(1, "v1"), text(2, "PersistentVolume"))
                + field(2, metadata, spec)
        }

        let original = volume(policy: "Delete")
        #expect(ObjectRelations(original)?.erasesData == true)
        #expect(ObjectRelations(original)?.claim == "shop/data")
        #expect(ObjectEdit.retainVolume.applied(to: original) == volume(policy: "Retain"))

        let terminating = volume(policy: "Delete", ending: field(9, [8, 5]) + [10 << 3, 0])
        #expect(ObjectEdit.endTermination.applied(to: terminating) == original)

        let detached = try #require(ObjectEdit.removeOwners.applied(to: original))
        #expect(ObjectRelations(detached)?.ownerUIDs == [])
        #expect(ObjectEdit.takeOwners(from: original).applied(to: detached) == original)

        let renewed = ObjectEdit.renewCreation(seconds: 1_800_000_000, text: "").applied(to: original)
        #expect(renewed.flatMap { ObjectHeader($0) }?.creationSeconds == 1_800_000_000)

        #expect(ObjectEdit.retainVolume.applied(to: Array(original.dropLast())) == nil)
    }

    @Test("kinds are read as kubectl reads them")
    func kinds() {
        for word in ["deployment.apps", "Deployment.apps", "deployments.v1.apps", "deploy.apps"] {
            #expect(KubernetesKinds.kind(named: word)?.kind == "Deployment")
        }

        for word in ["pods.v1.", "storageclass.storage", "vac", "mutatingadmissionpolicy.admissionregistration.k8s.io"]
        {
            #expect(KubernetesKinds.kind(named: word) != nil, "\(word)")
        }

        for word in ["", ".", "deployment.app", "deployments.example.com", "services.serving.knative.dev"] {
            #expect(KubernetesKinds.kind(named: word) == nil, "\(word)")
        }
    }
}
