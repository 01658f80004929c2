import MartletBackups
import MartletPrimitives
import RemoteStore
import Testing

@testable import MartletUndelete

@Suite("undelete: deletions that belong together") struct DeletionGroupingTests {
    private typealias Samples = UndeleteSamples

    /// A store's changes, from revision 2 on. The UID of an object is its path.
    private struct History {
        var hasTimes = true
        var records: [KeyRecord] = []
        var created: [Bytes: Int64] = [:]
        var values: [Bytes: JSONValue] = [:]
        var revision: Int64 = 1
        var seconds = 1_800_000_000

        mutating func store(_ path: String, _ value: Bytes?) {
            revision += 1
            let key = Samples.key(path)
            created[key] = value == nil ? nil : created[key] ?? revision

            var record = KeyRecord(key: key, value: value, revision: revision, createRevision: created[key] ?? 0)
            record.seconds = hasTimes ? seconds : nil
            record.isChange = true
            records.append(record)
        }

        mutating func put(
            _ paths: String..., metadata: JSONValue = [:], type: (String, String) = ("v1", "Thing"),
            more: [String: JSONValue] = [:]
        ) {
            for path in paths {
                var object = JSONValue.object(more)
                object["apiVersion"] = .string(type.0)
                object["kind"] = .string(type.1)
                object["metadata"] = metadata
                object["metadata"]?["uid"] = .string(path)

                values[Samples.key(path)] = object
                store(path, Bytes(object.bytes))
            }
        }

        mutating func terminate(_ path: String) {
            var object = values[Samples.key(path)] ?? [:]
            object["metadata"]?["deletionTimestamp"] = .string(UTCTime.text(seconds))
            store(path, Bytes(object.bytes))
        }

        mutating func delete(_ paths: String...) { for path in paths { store(path, nil) } }

        /// A node, whose clock is a year behind, renews its Lease every ten seconds.
        mutating func wait(_ count: Int) {
            for _ in 0..<count {
                seconds += 1
                guard seconds % 10 == 0 else { continue }
                let time = JSONValue.string(UTCTime.text(seconds - 31_536_000))
                put("leases/nodes/a", type: ("coordination.k8s.io/v1", "Lease"), more: ["spec": ["renewTime": time]])
            }
        }

        /// Reads parts of the history, which are given the newest first. Without any, it reads all of it.
        func deletions(_ parts: ClosedRange<Int64>..., boundary: Int64? = nil) -> [Deletion] {
            var log = DeletionLog(Samples.registry, live: created)
            for part in parts.isEmpty ? [1...revision] : parts {
                var state: [Bytes: KeyRecord] = [:]
                for record in records where record.revision <= part.lowerBound { state[record.key] = record }
                for var record in state.values.sorted(by: { $0.key < $1.key }) where record.value != nil {
                    record.seconds = nil
                    record.isChange = false
                    log.add(record)
                }

                for record in records where record.revision > part.lowerBound && record.revision <= part.upperBound {
                    log.add(record)
                }
                log.endPart(part)
            }

            return DeletionList(log, live: created, boundary: boundary).all
        }

        var summaries: [String] { deletions().map(\.summary) }
    }

    private static let ofRelease: JSONValue = [
        "annotations": ["meta.helm.sh/release-name": "web", "meta.helm.sh/release-namespace": "shop"]
    ]

    private var history = History()

    private static func owner(_ path: String, kind: String = "Thing") -> JSONValue {
        ["ownerReferences": [["uid": .string(path), "kind": .string(kind), "controller": true]]]
    }

    @Test("one command is one deletion, also if its effects come late", arguments: [true, false])
    mutating func command(hasTimes: Bool) {
        history.hasTimes = hasTimes
        history.put(
            "namespaces/edge", "configmaps/edge/a", "clusterroles/edge", Samples.widgets, "roles/kube-system/edge")
        history.put("deployments/shop/web", "configmaps/shop/later")
        history.put("replicasets/shop/web-1", metadata: Self.owner("deployments/shop/web"))
        history.wait(30)

        history.delete("deployments/shop/web")
        history.wait(29)

        // One command deletes the namespace and three other objects. The ReplicaSet goes with its Deployment.
        history.terminate("namespaces/edge")
        let number = history.revision
        history.wait(1)
        history.delete("clusterroles/edge", "replicasets/shop/web-1", Samples.widgets, "roles/kube-system/edge")
        history.wait(30)
        history.delete("configmaps/edge/a", "configmaps/shop/later", "namespaces/edge")

        #expect(
            history.summaries == [
                "deployment shop/web and its ReplicaSets",
                "namespace edge, definition widgets.example.com, 1 cluster-wide object, 1 other",
                "configmap shop/later",
            ])

        let whole = history.deletions()
        #expect(whole[1].number == number)
        #expect(whole[1].keys.count == 5)
        #expect(whole[1].seconds == (hasTimes ? 1_800_000_059 : nil))

        // Without times, a part that begins between two renewals hides the pause between them.
        for cut in 2..<history.revision where hasTimes {
            #expect(
                history.deletions(cut...history.revision, 1...cut).map(\.keys) == whole.map(\.keys), "cut at \(cut)")
        }
    }

    @Test("what controllers delete in their ordinary work is not listed")
    mutating func routine() {
        let complete: JSONValue = ["conditions": [["type": "Complete", "status": "True"]]]
        history.put("events/shop/a", "leases/shop/a", "certificatesigningrequests/a", "deployments/shop/web")
        history.put(
            "pods/shop/a", "replicasets/shop/a", "example.com/orders/shop/a",
            metadata: Self.owner("deployments/shop/web"))
        history.put("persistentvolumeclaims/shop/scratch", metadata: Self.owner("pods/shop/a", kind: "Pod"))
        history.put(
            "jobs/shop/a", type: ("batch/v1", "Job"),
            more: ["spec": ["ttlSecondsAfterFinished": 60], "status": complete])
        history.put("secrets/shop/sh.helm.release.v1.web.v9", "secrets/shop/sh.helm.release.v1.web.v10")
        history.put("persistentvolumeclaims/shop/data", metadata: Self.owner("deployments/shop/web"))

        history.delete(
            "events/shop/a", "leases/shop/a", "certificatesigningrequests/a", "pods/shop/a", "replicasets/shop/a",
            "example.com/orders/shop/a", "persistentvolumeclaims/shop/scratch", "jobs/shop/a",
            "secrets/shop/sh.helm.release.v1.web.v9")
        #expect(history.summaries == [])

        history.delete("persistentvolumeclaims/shop/data")
        #expect(history.summaries == ["persistentvolumeclaim shop/data"])
    }

    @Test("routine deletions are forgotten, but not those that have a cause or may still be one")
    mutating func forgetting() {
        history.put("namespaces/edge", "deployments/shop/web")
        history.put("replicasets/shop/web-1", metadata: Self.owner("deployments/shop/web"))
        history.put("example.com/orders/edge/a", "example.com/orders/shop/a", metadata: Self.owner("operator"))
        history.put("secrets/shop/of-order", metadata: Self.owner("example.com/orders/shop/a"))

        history.terminate("namespaces/edge")
        history.delete("example.com/orders/edge/a", "example.com/orders/shop/a")
        history.wait(30)
        history.delete("deployments/shop/web", "replicasets/shop/web-1")

        for number in 0..<4200 {
            history.put("example.com/reports/shop/\(number)", metadata: Self.owner("pod", kind: "Pod"))
            history.delete("example.com/reports/shop/\(number)")
        }
        history.delete("secrets/shop/of-order", "namespaces/edge")

        var log = DeletionLog(Samples.registry, live: history.created)
        for record in history.records { log.add(record) }
        #expect(log.endings.count < 2500)

        log.endPart(1...history.revision)
        #expect(log.endings.count == 4)
        #expect(
            DeletionList(log, live: history.created).all.map { $0.keys.map(Samples.path) } == [
                ["example.com/orders/edge/a", "namespaces/edge"], ["deployments/shop/web", "replicasets/shop/web-1"],
            ])

        // The search under a prefix still counts the deletions that it has condensed.
        var search = DeletionSearch(Samples.scope("example.com/reports/"), limit: nil, live: history.created)
        for record in history.records where record.key.description.contains("/reports/") { search.add(record) }
        search.endPart(1...history.revision)
        let choice = try? search.choice()
        #expect(choice?.revision == history.revision - 3)
        #expect(choice?.earlierCount == 4199)
        #expect(choice?.earlierRevision == history.revision - 5)
    }

    @Test("`helm uninstall` begins with its mark, and takes nothing from before or after", arguments: [true, false])
    mutating func helm(isEncrypted: Bool) throws {
        func mark(_ version: Int, _ status: String) {
            let path = "secrets/shop/sh.helm.release.v1.web.v\(version)"
            guard !isEncrypted else { return history.store(path, Samples.encrypted("a")) }
            history.put(path, metadata: ["labels": ["owner": "helm", "status": .string(status)]])
        }

        history.put("configmaps/shop/before", "configmaps/shop/after")
        mark(1, "deployed")
        mark(2, "pending-upgrade")
        history.put("deployments/shop/web", "clusterroles/web", metadata: Self.ofRelease)
        mark(1, "superseded")
        mark(2, "deployed")

        history.delete("configmaps/shop/before")
        mark(2, "uninstalling")
        let number = history.revision
        history.put("jobs/shop/hook", metadata: ["annotations": ["helm.sh/hook": "pre-delete"]])
        history.wait(40)
        history.delete("jobs/shop/hook")
        mark(2, "uninstalling")
        history.delete("deployments/shop/web", "clusterroles/web")
        history.wait(40)
        history.delete("secrets/shop/sh.helm.release.v1.web.v1", "secrets/shop/sh.helm.release.v1.web.v2")
        history.delete("configmaps/shop/after")

        #expect(
            history.summaries == [
                "configmap shop/before", "Helm release shop/web, 1 cluster-wide object, 1 other",
                "configmap shop/after",
            ])

        let uninstall = try #require(history.deletions().first { $0.number == number })
        #expect(uninstall.keys.count == 4)
    }

    @Test("an encrypted object belongs to the running `helm uninstall`, also right after another deletion")
    mutating func helmAtOnce() {
        let record = "configmaps/shop/sh.helm.release.v1.web.v1"
        history.put("configmaps/shop/before", record)
        history.store("secrets/shop/web", Samples.encrypted("a"))

        history.delete("configmaps/shop/before")
        history.put(record, metadata: ["labels": ["owner": "helm", "status": "uninstalling"]])
        history.delete("secrets/shop/web", record)

        #expect(history.summaries == ["configmap shop/before", "Helm release shop/web, 1 other"])
    }

    @Test("a prune goes on after a wave that it had to wait for, but only in its own application")
    mutating func waves() {
        history.put("ingress/shop/a", "configmaps/shop/a", metadata: ["labels": ["app.kubernetes.io/instance": "a"]])
        history.put("ingress/shop/b", "configmaps/shop/b")

        for name in ["a", "b"] {
            history.wait(60)
            history.terminate("ingress/shop/" + name)
            history.wait(30)
            history.delete("ingress/shop/" + name, "configmaps/shop/" + name)
        }

        #expect(history.summaries == ["ingress shop/a, configmap shop/a", "ingress shop/b", "configmap shop/b"])
    }

    @Test(
        "without any clock, deletions are separated by",
        arguments: ["a creation", "a change", "other writes", "nothing"])
    mutating func noClock(sign: String) {
        history.hasTimes = false
        history.put("configmaps/shop/a", "configmaps/shop/b", "minions/a")

        history.delete("configmaps/shop/a")
        if sign == "a creation" { history.put("configmaps/shop/c") }
        history.put("configmaps/depot/elsewhere")
        if sign == "a change" { history.put("configmaps/shop/b") }
        for _ in 0..<(sign == "other writes" ? 30 : 3) { history.put("minions/a") }
        history.delete("configmaps/shop/b")

        #expect(history.deletions().count == (sign == "nothing" ? 1 : 2))
        #expect(history.deletions(boundary: history.revision).count == 2)
    }

    @Test("with a clock, no creation splits a deletion", arguments: [true, false])
    mutating func creation(hasTimes: Bool) {
        history.hasTimes = hasTimes
        history.put("configmaps/shop/a", "configmaps/shop/b", "configmaps/shop/c")
        history.wait(30)

        history.delete("configmaps/shop/a")
        history.put("jobs/depot/build")
        history.wait(3)
        history.delete("configmaps/shop/b")
        history.put("jobs/shop/build")
        history.delete("configmaps/shop/c")

        #expect(history.deletions().map(\.keys.count) == [3])
    }

    @Test("a line names a workload or a definition, however many objects went")
    mutating func names() {
        let definitions = ["a", "b", "c"].map { "apiextensions.k8s.io/customresourcedefinitions/\($0).example.com" }
        for paths in [definitions, definitions + ["roles/shop/a", "deployments/shop/operator"]] {
            for path in paths { history.put(path) }
            for path in paths { history.delete(path) }
            history.wait(30)
        }

        history.put("roles/shop/a", "secrets/shop/a", "statefulsets/shop/db")
        history.delete("roles/shop/a", "secrets/shop/a", "statefulsets/shop/db")

        #expect(
            history.summaries == [
                "definition a.example.com and 2 more",
                "definition a.example.com and 2 more, deployment shop/operator, 1 other",
                "statefulset shop/db, role shop/a, 1 other",
            ])
    }

    @Test("what went in a gap or after the source is one deletion, and one without its beginning has no command")
    mutating func gaps() {
        history.put("namespaces/shop", "configmaps/shop/a", "configmaps/depot/b", "configmaps/depot/c")
        let saved = history.revision

        history.terminate("namespaces/shop")
        history.delete("configmaps/shop/a")
        let resumed = history.revision
        history.delete("namespaces/shop")
        let end = history.revision
        history.delete("configmaps/depot/b", "configmaps/depot/c")

        let found = history.deletions(resumed...end, saved...saved)
        #expect(found.map(\.number) == [saved + 1, end + 1])
        for deletion in found {
            #expect(!deletion.isSeen)
            #expect(deletion.canBeUndone)
            #expect(deletion.missingKeys.count == 2)
        }

        #expect(history.deletions(resumed...end).map { $0.command(flags: "") == nil } == [true, false])
    }
}
