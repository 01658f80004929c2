import ArgumentParser
import Foundation
import MartletEtcdAPI
import MartletToolSupport
import Testing

@testable import martletctl

/// Tests how the arguments of `watch` become a request.
struct WatchArgumentTests {
    private let noEnvironment: (String) -> String? = { _ in nil }

    @Test func keyEndAndCommand() throws {
        let parsed = try WatchArguments.parse(["a", "--rev", "7", "c", "--", "sh", "-c", "echo --prefix"])
        #expect(parsed.command == ["sh", "-c", "echo --prefix"])

        let request = try parsed.request(environment: noEnvironment)
        #expect(request.key == Data("a".utf8))
        #expect(request.rangeEnd == Data("c".utf8))
        #expect(request.startRevision == 7)
    }

    @Test func keyFromTheEnvironment() throws {
        let parsed = try WatchArguments.parse(["--prev-kv", "--", "echo"])
        let environment = ["ETCDCTL_WATCH_KEY": "k", "ETCDCTL_WATCH_RANGE_END": "m"]

        let request = try parsed.request(environment: { environment[$0] })
        #expect(request.key == Data("k".utf8))
        #expect(request.rangeEnd == Data("m".utf8))
        #expect(request.prevKv)

        #expect(throws: CommandError.badArguments("bad number of arguments")) {
            try parsed.request(environment: noEnvironment)
        }
    }

    @Test func prefix() throws {
        let all = try WatchArguments.parse(["", "--prefix"]).request(environment: noEnvironment)
        #expect(all.key == Data([0]))
        #expect(all.rangeEnd == Data([0]))

        let both = try WatchArguments.parse(["a", "b", "--prefix"])
        #expect(throws: CommandError.badArguments("`range_end` and `--prefix` are mutually exclusive")) {
            try both.request(environment: noEnvironment)
        }
    }
}
