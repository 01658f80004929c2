import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletTransport

/// Cases of the http area that cannot be written as YAML in conformance/cases.
enum HTTPCases {
    static let all: [Case] = [
        Case(
            "http", "one-connection-for-two-requests",
            doc: "A connection stays open for the next request [RFC 9112, persistence]"
        ) { context in
            let responses = try await context.target.http(
                [.init("/health"), .init("/version")], endpoint: context.endpoint
            ).map(\.text)
            try context.expect(responses[0].contains("\"health\""), "no response to the first request: \(responses[0])")
            try context.expect(
                responses[1].contains("etcdserver"), "no response to the second request: \(responses[1])")
        },
        Case(
            "http", "metrics-count",
            doc: "Each call increases the counter of its method [op-guide/monitoring]", needs: [.private]
        ) { context in
            let name = "grpc_server_handled_total{grpc_code=\"OK\",grpc_method=\"Put\""
            let before = try await counter(context, name)
            for number in 0..<25 { try await context.put("a", "\(number)") }

            // The server may count a call shortly after it has responded.
            let deadline = ContinuousClock.now + Duration.seconds(5).atLeastMinimumWait
            while try await counter(context, name) < before + 25, ContinuousClock.now < deadline {
                try await Task.sleep(for: .milliseconds(10))
            }
            try context.expectEqual(try await counter(context, name) - before, 25, "puts counted")
        },
        Case(
            "http", "grpc-on-the-same-port",
            doc: "gRPC and HTTP share the client port [op-guide/configuration, --listen-client-urls]"
        ) { context in
            let watch = try await context.watch("a")
            for _ in 0..<10 {
                let response = try await context.target.http("/version", endpoint: context.endpoint)
                try context.expectEqual(response.status, 200, "status of /version")
            }

            try await context.put("a", "1")
            try context.expectEqual(try await watch.events(1).count, 1, "events")
        },
        Case(
            "http", "many-probes",
            doc: "Hundreds of health checks get a response [kubelet]"
        ) { context in
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<100 {
                    group.addTask {
                        let response = try await context.target.http("/health", endpoint: context.endpoint)
                        try context.expectEqual(response.status, 200, "status of /health")
                    }
                }
                try await group.waitForAll()
            }
        },
    ]

    /// The value of the first metric whose line begins with `name`.
    private static func counter(_ context: CaseContext, _ name: String) async throws -> Int {
        let response = try await context.target.http("/metrics", endpoint: context.endpoint)
        for line in response.text.split(separator: "\n") where line.hasPrefix(name) {
            return Int(Double(line.split(separator: " ").last ?? "") ?? 0)
        }
        return 0
    }
}
