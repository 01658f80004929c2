import MartletDoctor
import MartletPrimitives
import RemoteStore
import Testing

@testable import MartletUndelete
@testable import martletctl

@Suite("undelete: the plan") struct UndeletePlanTests {
    private typealias Samples = UndeleteSamples

    private static let shop = Samples.object("namespaces/shop")
    private static let web = [
        Samples.object("deployments/shop/web"),
        Samples.object("replicasets/shop/web-1", owners: "deployments/shop/web"),
        Samples.object("pods/shop/web-1-a", owners: "replicasets/shop/web-1"),
    ]

    private func plan(
        _ path: String, _ source: [StoredObject], live: [StoredObject] = [], limits: TransactionLimits = .init()
    ) -> UndeletePlan {
        let selection = UndeleteSelection(Samples.scope(path), objects: source)
        // The plan gets only the keys that the selection asks for.
        let related = Set(selection.relatedKeys)
        return UndeletePlan(selection, live: Samples.byKey(live.filter { related.contains($0.key) }), limits: limits)
    }

    private func writes(_ plan: UndeletePlan) -> [[String]] {
        plan.transactions.map { $0.map { Samples.path($0.key) } }
    }

    private func omitted(_ plan: UndeletePlan) -> [String: Omission] {
        Dictionary(
            uniqueKeysWithValues: plan.omissions.flatMap { group in
                group.objects.map { (Samples.path($0.key), group.reason) }
            })
    }

    @Test("a namespace comes back with its objects and the cluster-wide keys that went with them")
    func namespace() {
        let source =
            Self.web + [
                Self.shop, Samples.object("services/specs/shop/web"), Samples.address("10.0.0.9", of: "web"),
                Samples.object("persistentvolumeclaims/shop/data"),
                Samples.volume("data", claim: "persistentvolumeclaims/shop/data"), Samples.volume("other", claim: "x"),
                Samples.object("secrets/shop/token", Samples.encrypted("a")), Samples.object("pods/shop/bare"),
                Samples.object("serviceaccounts/shop/default"), Samples.object("configmaps/shop/kept"),
                Samples.object("configmaps/shop2/a"), Samples.object("clusterroles/shop"),
                Samples.object("events/shop/a"), Samples.object("leases/shop/a"),
                Samples.object("configmaps/shop/leased", Samples.value(), hasLease: true),
                Samples.object("configmaps/shop/going", isTerminating: true),
                Samples.object("pods/shop/packed", Samples.compressed),
                Samples.object("resourceclaims/shop/gpu", owners: "pods/shop/web-1-a"),
            ]

        let plan = plan("namespaces/shop", source, live: [Samples.object("configmaps/shop/kept")])

        #expect(
            writes(plan) == [
                [
                    "namespaces/shop", "serviceaccounts/shop/default", "persistentvolumeclaims/shop/data",
                    "persistentvolumes/data", "services/specs/shop/web", "ipaddresses/10.0.0.9", "secrets/shop/token",
                    "deployments/shop/web", "replicasets/shop/web-1", "pods/shop/bare",
                ]
            ])
        #expect(plan.objects(.exists).map { Samples.path($0.key) } == ["configmaps/shop/kept"])
        #expect(
            omitted(plan) == [
                "pods/shop/web-1-a": .controlledPod, "events/shop/a": .event, "leases/shop/a": .lease,
                "configmaps/shop/leased": .expires, "configmaps/shop/going": .terminating,
                "pods/shop/packed": .opaquePod, "resourceclaims/shop/gpu": .ownerIsGone,
            ])
    }

    @Test("an object comes back with its dependents, and not without its owner or namespace")
    func object() {
        let source = Self.web + [Self.shop, Samples.object("secrets/shop/a", Samples.encrypted("a"))]

        let whole = plan("deployments/shop/web", source, live: [Self.shop])
        #expect(writes(whole) == [["deployments/shop/web", "replicasets/shop/web-1"]])
        #expect(whole.opaqueOthers.map(\.key) == [Samples.key("secrets/shop/a")])
        #expect(writes(plan("replicasets/shop/web-1", source, live: [Self.shop, Self.web[0]])).count == 1)

        let successor = Samples.object("deployments/shop/web", Samples.value(uid: "new"))
        for live in [[Self.shop], [Self.shop, successor]] {
            let orphan = plan("replicasets/shop/web-1", source, live: live)
            #expect(orphan.fate(of: Self.web[1].key) == .leftOut(.ownerIsGone))
        }

        #expect(
            plan("deployments/shop/web", source).fate(of: Self.web[0].key) == .leftOut(.containerIsGone(Self.shop.key)))
        let going = plan("deployments/", source, live: [Samples.object("namespaces/shop", isTerminating: true)])
        #expect(going.fate(of: Self.web[0].key) == .leftOut(.containerIsTerminating(Self.shop.key)))
    }

    @Test("keys that wait for a namespace or an owner are blocked, and those that are left out on purpose are not")
    func blockedKeys() {
        let source = Self.web + [Self.shop, Samples.object("resourceclaims/shop/gpu", owners: "pods/shop/web-1-a")]
        #expect(plan("deployments/", source).hasBlockedKeys)
        #expect(
            plan("deployments/", source, live: [Samples.object("namespaces/shop", isTerminating: true)]).hasBlockedKeys)
        #expect(plan("replicasets/", source, live: [Self.shop]).hasBlockedKeys)

        let repeated = plan("namespaces/shop", source, live: [Self.shop] + Self.web.prefix(2))
        #expect(writes(repeated).isEmpty)
        #expect(omitted(repeated).count == 2)
        #expect(!repeated.hasBlockedKeys)
    }

    @Test("a definition comes back with its objects", arguments: [UndeleteSamples.widgets, "example.com/widgets/"])
    func definition(path: String) {
        let source = [
            Samples.object(Samples.widgets), Self.shop, Samples.object("namespaces/gone"),
            Samples.object("example.com/widgets/shop/a"), Samples.object("example.com/widgets/gone/b"),
            Samples.object("configmaps/shop/a", owners: "example.com/widgets/shop/a"),
            Samples.object("example.com/gadgets/shop/a"),
        ]

        let restored = plan(path, source, live: [Self.shop])
        #expect(writes(restored) == [[Samples.widgets, "example.com/widgets/shop/a", "configmaps/shop/a"]])
        #expect(omitted(restored) == ["example.com/widgets/gone/b": .containerIsGone(Samples.key("namespaces/gone"))])

        #expect(
            omitted(plan("namespaces/shop", source))["example.com/widgets/shop/a"]
                == .containerIsGone(Samples.key(Samples.widgets)))
    }

    @Test("no two Services get the same address, also if it is taken between the plan and the write")
    func address() {
        let service = Samples.object("services/specs/shop/web")
        let source = [Self.shop, service, Samples.address("10.0.0.9", of: "web")]
        let taken = Samples.address("10.0.0.9", of: "other")

        let blocked = plan("namespaces/shop", source, live: [taken])
        #expect(omitted(blocked) == ["services/specs/shop/web": .addressIsTaken(taken.key)])

        let successor = Samples.object("services/specs/shop/web", Samples.value(uid: "new"))
        #expect(writes(plan("namespaces/shop", source, live: [successor])) == [["namespaces/shop"]])

        func remainder(_ created: StoredObject) -> [Bytes] {
            UndeletePlan.remainder(of: source, besides: [created], in: Samples.registry).map(\.key)
        }
        #expect(remainder(taken) == [Self.shop.key])
        #expect(remainder(successor) == [Self.shop.key])
        #expect(remainder(source[2]) == [Self.shop.key, service.key])
        #expect(remainder(Self.shop) == [service.key, taken.key])
    }

    @Test("a tree that exceeds a transaction is split below its top, and objects that own each other come back")
    func largeTree() {
        var source = [Samples.object("cronjobs/shop/top")]
        for job in ["jobs/shop/a", "jobs/shop/b"] {
            source.append(Samples.object(job, owners: "cronjobs/shop/top"))
            source.append(Samples.object("configmaps/shop/" + job.suffix(1), owners: job))
        }

        let split = plan("cronjobs/shop/top", source, limits: TransactionLimits(operationsMax: 4))
        #expect(
            writes(split) == [
                ["cronjobs/shop/top", "jobs/shop/a", "configmaps/shop/a"], ["jobs/shop/b", "configmaps/shop/b"],
            ])
        #expect(split.packing.splitOwners.map { split.selection.objects[$0].key } == [source[0].key])

        let ring = [
            Samples.object("jobs/shop/a", owners: "jobs/shop/b"), Samples.object("jobs/shop/b", owners: "jobs/shop/a"),
        ]
        #expect(
            writes(plan("jobs/", ring, limits: TransactionLimits(operationsMax: 1))) == [
                ["jobs/shop/a"], ["jobs/shop/b"],
            ])
    }

    @Test("numerous objects of a resource get a revision each, so that a watch can go on after any of them")
    func revisions() {
        func source(_ count: Int) -> [StoredObject] {
            Self.web + [Self.shop] + (0..<count).map { Samples.object("configmaps/shop/\($0)") }
        }

        #expect(writes(plan("namespaces/shop", source(10))).count == 1)
        let counts: [Int] = writes(plan("namespaces/shop", source(11))).map(\.count)
        #expect(counts == [2, 1, 1, 1, 1, 1, 1, 1, 1, 1, 3])
    }

    @Test("random forests keep the limits and their trees, and a run that ends early is completed", arguments: 0..<20)
    func forests(seed: UInt64) throws {
        var random = PRNG(seed: seed)
        let limits = TransactionLimits(operationsMax: random.next(in: 4..<20), bytesMax: random.next(in: 3000..<9000))
        var source = [Self.shop]
        var owners: [String: String] = [:]
        var paths: [String] = []
        for number in 0..<60 {
            let path = ["configmaps", "deployments", "example.com/gadgets"][random.next(in: 0..<3)] + "/shop/\(number)"
            if !paths.isEmpty, random.next(in: 0..<3) > 0 { owners[path] = paths[random.next(in: 0..<paths.count)] }
            let padding = JSONValue.string(String(repeating: "x", count: random.next(in: 0..<500)))
            source.append(
                Samples.object(path, Samples.value(uid: path, owners: owners[path].map { [$0] } ?? [], spec: padding)))
            paths.append(path)
        }

        let whole = plan("namespaces/shop", source, limits: limits)
        let all = writes(whole)
        #expect(all.first?.first == "namespaces/shop")
        #expect(all.joined().sorted() == (paths + ["namespaces/shop"]).sorted())
        #expect(writes(plan("namespaces/shop", source.reversed(), limits: limits)) == all)

        for transaction in whole.transactions {
            #expect(transaction.count <= limits.operationsMax)
            let keyBytes: Int = transaction.map(\.key.count).reduce(0, +)
            let valueBytes: Int = transaction.compactMap { $0.value?.count }.reduce(0, +)
            let bytes: Int = 3 * keyBytes + valueBytes
            #expect(bytes <= limits.bytesMax)
        }

        // An object is written with its owner, or after it if their tree had to be split.
        let split = whole.packing.splitOwners.map { Samples.path(whole.selection.objects[$0].key) }
        for (path, owner) in owners {
            var top = owner
            while let next = owners[top] { top = next }
            let position = try #require(all.firstIndex { $0.contains(path) })
            let ownerPosition = try #require(all.firstIndex { $0.contains(owner) })
            if split.contains(top) {
                #expect(ownerPosition <= position)
            } else {
                #expect(ownerPosition == position)
            }
        }

        // A second run writes exactly what an interrupted one has left.
        for done in 1...all.count {
            let live = Array(whole.transactions[..<done].joined())
            let rest = writes(plan("namespaces/shop", source, live: live, limits: limits))
            #expect(rest.joined().sorted() == all[done...].joined().sorted())
        }
    }

    @Test("the doubt about a plain value among plain objects names what it lacks")
    func doubtAboutText() {
        var readability = Readability(of: [Samples.object("secrets/shop/a", "text")], in: Samples.registry)
        readability.add(Samples.object("secrets/shop/b", Samples.value(kind: "Secret")))
        let reasons = readability.doubts(live: [:], fault: nil).map(\.reason)
        #expect(reasons == ["has no readable apiVersion, unlike all secrets in the store"])
    }

    @Test("a value is in doubt unless the store has one like it")
    func readability() {
        func isInDoubt(_ path: String, _ value: Bytes, live: [StoredObject]) -> Bool {
            var readability = Readability(of: [Samples.object(path, value)], in: Samples.registry)
            for path in readability.paths {
                for object in live where object.location?.resource.path == path && readability.wantsMore(of: path) {
                    readability.add(object)
                }
            }
            return !readability.doubts(live: Samples.byKey(live), fault: { Decodability.fault(of: $0, in: $1) }).isEmpty
        }

        let secrets = ["new", "old"].map { Samples.object("secrets/a/" + $0, Samples.encrypted($0)) }
        #expect(!isInDoubt("secrets/shop/a", Samples.encrypted("old"), live: secrets))
        #expect(isInDoubt("secrets/shop/a", Samples.encrypted("old"), live: [secrets[0]]))
        #expect(isInDoubt("secrets/shop/a", Samples.encrypted("old"), live: []))
        #expect(
            isInDoubt("secrets/shop/a", Samples.value(kind: "Secret"), live: secrets),
            "the server may have no plain provider")
        #expect(!isInDoubt("secrets/shop/a", Samples.value(kind: "Secret"), live: []))

        let plain = Samples.object("configmaps/a/plain")
        let packed = Samples.object("configmaps/a/packed", Samples.compressed)
        #expect(!isInDoubt("configmaps/shop/a", Samples.encrypted("old"), live: secrets))
        #expect(isInDoubt("configmaps/shop/a", Samples.encrypted("old"), live: secrets + [plain]))
        #expect(isInDoubt("configmaps/shop/a", Samples.compressed, live: [plain]))
        #expect(!isInDoubt("configmaps/shop/a", Samples.compressed, live: [plain, packed]))
        #expect(!isInDoubt("configmaps/shop/a", Samples.value(kind: "ConfigMap"), live: [packed]))
        #expect(isInDoubt("configmaps/shop/a", Samples.value(apiVersion: "v1beta1", kind: "ConfigMap"), live: [plain]))
        #expect(isInDoubt("configmaps/shop/a", "hello", live: []))

        let definition = Samples.object(
            Samples.widgets,
            Samples.value(
                apiVersion: "apiextensions.k8s.io/v1", kind: "CustomResourceDefinition",
                spec: ["versions": [["name": "v2"]]]))
        for (version, expected) in [("v1", true), ("v2", false)] {
            let widget = Samples.value(apiVersion: "example.com/" + version)
            #expect(isInDoubt("example.com/widgets/shop/a", widget, live: [definition]) == expected)
        }
    }

    @Test("revert refuses another object, a terminating version, a lease, and a change since the plan")
    func revert() throws {
        let path = "configmaps/shop/a"
        let live = Samples.object(path, Samples.value(uid: "1", spec: "new"), revision: 9)
        let old = Samples.object(path, Samples.value(uid: "1"))

        #expect(try RevertPlan(old: old, live: live, expected: 9, title: "it").isNeeded)
        #expect(try !RevertPlan(old: live, live: live, expected: 8, title: "it").isNeeded, "a second run")

        let opaque = Samples.object(path, Samples.encrypted("a"))
        #expect(
            try RevertPlan(old: opaque, live: live, expected: nil, title: "it").notes.first?.contains("UID") == true)

        let refusals: [(StoredObject?, Int64?, String)] = [
            (nil, nil, "did not exist"), (old, 8, "changed at revision 9"),
            (Samples.object(path, Samples.value(uid: "2")), nil, "another UID"),
            (Samples.object(path, Samples.value(uid: "1", isTerminating: true)), nil, "being deleted"),
            (Samples.object(path, Samples.value(uid: "1"), hasLease: true), nil, "lease"),
        ]
        for (old, expected, text) in refusals {
            let error = #expect(throws: UndeleteError.self) {
                try RevertPlan(old: old, live: live, expected: expected, title: "it")
            }
            #expect(error?.message.contains(text) == true)
        }
    }
}
