import Testing

@testable import RemoteStore

private struct Pod: ResourceObject {
    struct Container: Codable {
        var name: String
        var image: String
    }

    struct Spec: Codable {
        var nodeName: String?
        var containers: [Container]
    }

    static let resource = Resource(name: "pods")

    var apiVersion: String
    var kind: String
    var metadata: ObjectMetadata
    var spec: Spec
}

extension ResourceStoreTests {
    /// `patch` changes an object through a type that declares only some of its fields.
    @Suite("patch") struct Patch {
        @Test("undeclared fields stay, also in the elements of a list")
        func undeclaredFields() async throws {
            try await withStore(.memory) { store in
                let containers: JSONValue = [
                    ["name": "a", "image": "a:1", "tty": true], ["name": "b", "image": "b:1", "args": ["x"]],
                ]
                let spec: JSONValue = ["nodeName": "n", "hostNetwork": true, "containers": containers]
                try await store.apply([Sample.object("v1", "Pod", "web", ["spec": spec])])

                let pods = store.objects(of: Pod.self)
                let patched = try await pods.patch("web", namespace: "default") { pod in
                    pod.spec.nodeName = nil
                    pod.spec.containers.removeFirst()
                    pod.spec.containers[0].image = "b:2"
                }

                let expected: JSONValue = [
                    "hostNetwork": true, "containers": [["name": "b", "image": "b:2", "args": ["x"]]],
                ]
                #expect(try await store.objects(Pod.resource).get("web", namespace: "default")["spec"] == expected)
                #expect(patched.metadata.generation == 2)

                try await pods.patch("web", namespace: "default") { _ in }
                let error = await storeError {
                    try await pods.patch("web", namespace: "default") { $0.spec.containers[0].name = "c" }
                }
                #expect(error?.code == .invalid)
                #expect(try await store.currentResourceVersion() == patched.metadata.resourceVersion)
            }
        }

        @Test("elements without a name are recognised by content or position, and never guessed")
        func namelessElements() throws {
            func updated(_ before: [Int64], to after: [Int64]) throws -> [String] {
                func view(_ numbers: [Int64]) -> JSONValue { .array(numbers.map { ["n": .integer($0)] }) }
                let stored = JSONValue.array(
                    zip(before, ["a", "b"]).map { ["n": .integer($0), "hidden": .string($1)] })
                let result = try PartialUpdate.apply(from: view(before), to: view(after), on: stored)
                return (result.array ?? []).map { $0["hidden"]?.string ?? "new" }
            }

            #expect(try updated([1, 2], to: [2, 3, 1]) == ["b", "new", "a"])
            #expect(try updated([1, 1], to: [5, 1]) == ["a", "b"])
            #expect(throws: ObjectStoreError.self) { try updated([1, 1], to: [1]) }
            #expect(throws: ObjectStoreError.self) { try updated([1, 2], to: [3]) }
        }
    }
}
