import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import SwiftProtobuf
import Synchronization
import Testing

@testable import MartletConformance

extension ConformanceTests {
    /// The area `kubernetes` must pass on every store under which an API server works.
    @Suite("the area kubernetes") struct APIServerTests {
        /// The methods and fields of the requests that kube-apiserver 1.34.3 sent through a recording proxy. The
        /// list without a limit and the one with `keys_only` did not occur there, and are from its source. So are
        /// the get at a revision, and the streamed lists of 1.37.
        private static let recorded: Set = [
            "Compact(revision)", "LeaseGrant(TTL)", "Status()", "Range(key)", "Range(key limit)",
            "Range(key range_end)", "Range(key range_end revision)", "Range(key limit range_end)",
            "Range(key limit range_end revision)", "Range(count_only key range_end)", "Range(key keys_only range_end)",
            "Txn(compare(key mod_revision target) success(request_put(key value)))",
            "Txn(compare(key mod_revision target) success(request_put(key lease value)))",
            "Txn(compare(key mod_revision target) failure(request_range(key)) success(request_put(key value)))",
            "Txn(compare(key mod_revision target) failure(request_range(key)) success(request_put(key lease value)))",
            "Txn(compare(key mod_revision target) failure(request_range(key)) success(request_delete_range(key)))",
            "Txn(compare(key version) failure(request_range(key)) success(request_put(key value)))",
            "Watch(create_request(key start_revision))", "Watch(create_request(key prev_kv start_revision))",
            "Watch(create_request(key prev_kv range_end start_revision))",
            "Watch(create_request(key prev_kv progress_notify range_end start_revision))",
            "Watch(cancel_request(watch_id))", "Watch(progress_request())",
            // The watch ID 0 is not encoded.
            "Watch(cancel_request())", "Range(key limit revision)", "RangeStream(key range_end)",
            "RangeStream(key range_end revision)", "RangeStream(key limit range_end)",
            "RangeStream(key limit range_end revision)",
        ]

        private final class Shapes: Sendable { let all = Mutex<Set<String>>([]) }

        /// A request in the form of `recorded`.
        private static func shape(_ path: String, _ bytes: [UInt8]) throws -> String {
            let types: [String: any Message.Type] = [
                "Range": Etcdserverpb_RangeRequest.self, "Txn": Etcdserverpb_TxnRequest.self,
                "Watch": Etcdserverpb_WatchRequest.self, "Compact": Etcdserverpb_CompactionRequest.self,
                "LeaseGrant": Etcdserverpb_LeaseGrantRequest.self, "RangeStream": Etcdserverpb_RangeRequest.self,
            ]
            let method = String(path.split(separator: "/").last ?? "")
            guard let type = types[method] else { return method + "()" }

            var options = JSONEncodingOptions()
            options.preserveProtoFieldNames = true
            let json = try type.init(serializedBytes: bytes).jsonString(options: options)
            return shape(method, try Value(json: json.utf8))
        }

        private static func shape(_ name: String, _ value: Value) -> String {
            if let items = value.list { return items.map { shape(name, $0) }.joined(separator: " ") }
            guard let fields = value.fields else { return name }
            return name + "(" + fields.map { shape($0.name, $0.value) }.joined(separator: " ") + ")"
        }

        @Test("it sends only the requests of a real API server, and leaves no object behind")
        func requests() async throws {
            let launcher = try ServerLauncher(command: try Binaries.martlet())
            defer { launcher.discard() }
            let server = try await launcher.start()

            let shapes = Shapes()
            let recorder = Mutation("nothing") { mutation in
                mutation.onRequest = { path, bytes in
                    shapes.all.withLock { _ = $0.insert((try? Self.shape(path, bytes)) ?? "malformed") }
                    return nil
                }
            }
            let proxy = try await MutationProxy.start(toPort: server.clientPort, recorder)

            var options = RunOptions()
            options.target = Target(endpoints: [proxy.endpoint])
            options.selection.areas = ["kubernetes"]
            options.isExclusive = true
            options.model.duration = .seconds(2)

            let cases = try Suite.load(directory: ConformanceTests.casesDirectory)
            let report = try await Runner(cases, options: options).run()
            await proxy.stop()

            #expect(report.results.count > 20)
            #expect(report.results.filter { $0.outcome != .passed }.map { "\($0.id): \($0.outcome.message)" } == [])
            // The runner asks for the members, to name their number in the report.
            #expect(shapes.all.withLock { $0 }.subtracting(Self.recorded) == ["MemberList()"])
            #expect(try await CaseContext(target: server.target, prefix: "/", level: .v35).list().count == 0)
            await server.discard()
        }

        @Test("cases that have left the area are still chosen, and excused, by their former names")
        func formerNames() async throws {
            let cases = try Suite.load(directory: ConformanceTests.casesDirectory)
            func chosen(_ areas: [String], _ filters: String...) -> [String] {
                cases.filter { $0.isChosen(areas: areas, filters: filters) }.map(\.id)
            }

            #expect(chosen([], "kubernetes/graceful-restart") == ["guarantees/graceful-restart"])
            #expect(chosen(["kubernetes"], "graceful-restart") == ["guarantees/graceful-restart"])
            #expect(chosen(["kubernetes"]).allSatisfy { $0.hasPrefix("kubernetes/") })

            let launcher = try ServerLauncher(command: try Binaries.martlet())
            defer { launcher.discard() }
            var options = RunOptions()
            options.launcher = launcher
            options.deviations = try Deviations(yaml: "a: [{case: kubernetes/b, reason: c}]", file: "", server: "a")

            let moved = Case("guarantees", "b", doc: "") { try $0.expectEqual(nil, Int?(181), "version") }
            let steps = "[{call: $method, request: {key: a}, response: {count: 1}}]"
            let text = "{area: kv, cases: [{name: a, doc: a, vars: {method: KV/Range}, steps: \(steps)}]}"

            let results = try await Runner([moved] + CaseFile.parse(text, file: "a"), options: options).run().results
            #expect(results[0].outcome == .deviates("version: expected 181, got nothing", reason: "c"))
            #expect(results[1].outcome.message.hasPrefix("step 1, call \"KV/Range\": "))
        }
    }
}
