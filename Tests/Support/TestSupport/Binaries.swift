import Foundation
package import Testing

extension Trait where Self == ConditionTrait {
    /// The test puts real servers under load, for which the debug build of plain `swift test` is too slow.
    package static var needsOptimisedServer: Self {
        let isNamed = Binaries.environment("MARTLET_BIN") != nil
        return .enabled(if: isNamed, Binaries.skipReason("needs the optimised server in MARTLET_BIN"))
    }

    /// The test needs a tool or a right, which is there if `isPresent` returns true.
    package static func needs(_ what: String, isPresent: @escaping @Sendable () async throws -> Bool) -> Self {
        .enabled(Binaries.skipReason("needs " + what), isPresent)
    }
}

/// The paths of the binaries that tests start. A test that lacks another project's binary is skipped, except in CI.
package enum Binaries {
    package static func martlet() throws -> String {
        if let folder = environment("MARTLET_BIN") { return try executable(folder + "/martlet", "MARTLET_BIN") }

        let beside = URL(fileURLWithPath: testBundlePath()).deletingLastPathComponent().path
        return try executable(beside + "/martlet", "MARTLET_BIN (unset; `make test-servers` sets it)")
    }

    package static func etcd() throws -> String { try reference("etcd") }

    /// The distribution's `etcdctl` 3.4, or else the reference's.
    package static func etcdctl() throws -> String {
        let installed = "/usr/bin/etcdctl"
        return FileManager.default.isExecutableFile(atPath: installed) ? installed : try reference("etcdctl")
    }

    /// The `etcdctl` of the reference server.
    package static func referenceEtcdctl() throws -> String { try reference("etcdctl") }

    package static func environment(_ name: String) -> String? {
        ProcessInfo.processInfo.environment[name].flatMap { $0.isEmpty ? nil : $0 }
    }

    /// A binary of the reference release: `etcd`, `etcdctl` or `etcdutl`.
    package static func reference(_ name: String) throws -> String {
        guard let folder = environment("MARTLET_REFERENCE") else {
            try lack("needs etcd in MARTLET_REFERENCE")
        }
        return try executable(folder + "/" + name, "MARTLET_REFERENCE")
    }

    /// Ends a test that lacks a tool.
    package static func lack(_ reason: String) throws -> Never {
        if environment("MARTLET_STRICT") == "1" { throw TestFailure(reason) }
        try Test.cancel(skipReason(reason))
    }

    fileprivate static func skipReason(_ reason: String) -> Comment {
        "\(reason); `make test-servers` runs this test"
    }

    private static func executable(_ path: String, _ source: String) throws -> String {
        guard FileManager.default.isExecutableFile(atPath: path) else {
            throw TestFailure("no program at \(path), named by \(source)")
        }
        return URL(fileURLWithPath: path).path
    }

    /// The path of the test bundle: the running program, or an argument of the tool that runs it.
    private static func testBundlePath() -> String {
        CommandLine.arguments.first { $0.hasSuffix(".xctest") } ?? CommandLine.arguments[0]
    }
}
