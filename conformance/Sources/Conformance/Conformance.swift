/// A black-box test suite for servers with the etcd v3 API. It uses only the protocol and its documentation.
///
/// Owner threads: none. Cases run one after another. Locks protect the objects that tasks share (`Target`,
/// `CaseContext`).
///
/// Invariants:
/// - A case writes only keys that begin with its own prefix. Its keys, leases and streams are removed when it ends,
///   even after a failure. Cases that affect more (compactions, alarms, a full store) run on a private server.
///   `RequestGuard` enforces this for every request, whatever the case declares.
/// - A case that fails on a real etcd is wrong if its source is etcd's documentation.
///
/// File format: `cases/<area>/*.yaml`, described in `conformance/README.md` and read by `CaseFile`.
package enum Suite {
    /// The areas, in the order in which they run and are reported.
    package static let areas = [
        "kv", "txn", "range", "revisions", "watch", "lease", "maintenance", "cluster", "auth", "lock", "election",
        "gateway",
        "errors", "limits", "transport", "http", "health", "tls", "concurrency", "guarantees", "kubernetes",
    ]

    /// All cases, sorted by area: those in the files under `directory` and those written in Swift.
    package static func load(directory: String) throws -> [Case] {
        var cases = try CaseFile.load(directory: directory) + codeCases
        var seen: Set<String> = []
        for item in cases where !seen.insert(item.id).inserted {
            throw SuiteError("two cases are called \(item.id)")
        }
        for item in cases where !areas.contains(item.area) {
            throw SuiteError("\(item.id): there is no area \(item.area)")
        }

        let order = Dictionary(uniqueKeysWithValues: areas.enumerated().map { ($1, $0) })
        let indexed = cases.enumerated().sorted { left, right in
            (order[left.element.area] ?? 0, left.offset) < (order[right.element.area] ?? 0, right.offset)
        }
        cases = indexed.map(\.element)
        return cases
    }

    /// The cases that are written in Swift.
    static var codeCases: [Case] {
        KVCases.all + RevisionCases.all + WatchCases.all + LeaseCases.all + MaintenanceCases.all + ClusterCases.all
            + LimitCases.all + TransportCases.all + HTTPCases.all + TLSCases.all + ConcurrencyCases.all
            + GuaranteeCases.all + FaultCases.all + KubernetesCases.all + KubernetesObjectCases.all + ModelCases.all
    }
}

/// An error in the suite or in its arguments, not in the tested server.
package struct SuiteError: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
