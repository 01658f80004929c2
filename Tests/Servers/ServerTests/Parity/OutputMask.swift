import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport

/// Replaces values that always differ between two servers: IDs, ports, sizes, terms, times and versions.
struct OutputMask {
    /// Texts to replace, in this order: longer ones come first.
    var literals: [(String, String)]

    init(server: TestServer, folder: TestDirectory) async throws {
        let client = try server.client()
        let status = try await client.status()
        await client.close()

        literals = [
            (folder.root, "FOLDER"), ("127.0.0.1:\(server.clientPort)", "CLIENT"),
            ("127.0.0.1:\(server.peerPort)", "PEER"),
            (String(status.header.memberID), "MEMBER"), (String(status.header.memberID, radix: 16), "MEMBER"),
            (String(status.header.clusterID), "CLUSTER"), (String(status.header.clusterID, radix: 16), "CLUSTER"),
            // Some outputs print the same IDs as signed numbers.
            (String(Int64(bitPattern: status.header.memberID)), "MEMBER"),
            (String(Int64(bitPattern: status.header.clusterID)), "CLUSTER"),
        ]
    }

    /// Patterns and their replacements. Reasons:
    /// - etcd logs an empty entry and its version at the start, so its term, index and applied index are higher;
    /// - the stores have different sizes;
    /// - the version is the API level that the server reports (docs/internals/kubernetes-contract.md, section 8);
    /// - times and generated IDs are different in each run.
    private static let patterns: [(String, String)] = [
        (#""raft_term":\d+"#, #""raft_term":T"#), (#""raftTerm":\d+"#, #""raftTerm":T"#),
        (#""RaftTerm" : \d+"#, #""RaftTerm" : T"#), (#""raftIndex":\d+"#, #""raftIndex":I"#),
        (#""raftAppliedIndex":\d+"#, #""raftAppliedIndex":I"#), (#""RaftIndex" : \d+"#, #""RaftIndex" : I"#),
        (#""RaftAppliedIndex" : \d+"#, #""RaftAppliedIndex" : I"#), (#""dbSize":\d+"#, #""dbSize":S"#),
        (#""dbSizeInUse":\d+"#, #""dbSizeInUse":S"#), (#""DBSize" : \d+"#, #""DBSize" : S"#),
        (#""version":"3\.\d+\.\d+""#, #""version":"V""#), (#""Version" : "3\.\d+\.\d+""#, #""Version" : "V""#),
        (#"\b3\.(5\.1|7\.1)\b"#, "V"), (#"took = [0-9.µa-z]+"#, "took = TIME"), (#""took":"[^"]*""#, #""took":"TIME""#),
        (#""ts":"[^"]*""#, #""ts":"TIME""#), (#""took":"[^"]*""#, #""took":"TIME""#),
        (#"\d{4}-\d\d-\d\dT[0-9:.Z+-]+"#, "TIME"), (#"endpoint://client-[0-9a-f-]+"#, "endpoint://client-ID"),
        (#"client-[0-9a-f-]{36}"#, "client-ID"), (#"lease [0-9a-f]{16} granted"#, "lease LEASE granted"),
        (#""ID":\d{6,}"#, #""ID":LEASE"#), (#""size":"[^"]*""#, #""size":"S""#),
        (#"\{"level":"info"[^\n]*\n"#, ""), (#""ID" : \d{6,}"#, #""ID" : LEASE"#),
        // In an empty store Martlet has 0 live bytes, which JSON leaves out. etcd counts pages.
        (#","dbSizeInUse":S"#, ""), (#"\d+(\.\d+)? [kMG]?B\b"#, "SIZE"),
        // Leader, learner, term, index and applied index. The widths of columns depend on the IDs.
        (#"(true|false), (\d+, ){3}"#, "NUMBERS "), (#"(true|false) \|( +\d+ \|){3}"#, "NUMBERS |"),
        (#" {2,}"#, " "), (#"-{3,}"#, "--"), (#"0x[0-9a-f]+\??"#, "ADDRESS"),
    ]

    private static let regexes = patterns.compactMap { pattern, replacement in
        let regex = try? NSRegularExpression(pattern: pattern)
        return regex.map { ($0, NSRegularExpression.escapedTemplate(for: replacement)) }
    }

    func apply(to text: String) -> String {
        var text = text
        for (needle, replacement) in literals where !needle.isEmpty {
            text = text.replacingOccurrences(of: needle, with: replacement)
        }

        precondition(Self.regexes.count == Self.patterns.count, "a pattern is malformed")
        for (regex, replacement) in Self.regexes {
            text = regex.stringByReplacingMatches(
                in: text, range: NSRange(text.startIndex..., in: text), withTemplate: replacement)
        }
        return text
    }
}
