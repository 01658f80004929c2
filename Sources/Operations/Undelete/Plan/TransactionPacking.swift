import MartletPrimitives
import RemoteStore

/// The limits of a server for one transaction. The defaults are etcd's, and Martlet's.
package struct TransactionLimits: Sendable {
    package var operationsMax: Int
    package var bytesMax: Int

    package init(operationsMax: Int = 128, bytesMax: Int = 3 << 19) {
        self.operationsMax = operationsMax
        self.bytesMax = bytesMax
    }
}

/// Divides objects into transactions.
///
/// An owner and its dependents, a *tree*, go into one transaction. If the dependents came first, the garbage collector
/// would delete them. If the owner came first, its controller would make new ones under the same names.
///
/// Different trees with objects of the same resource share a transaction only if that resource has few objects to
/// write. All objects of a transaction get the same resource version. If such a burst fills a watch's buffer, the API
/// server closes the watch, and the client resumes after the last version that it saw. The client would then miss the
/// remaining objects with that version.
struct TransactionPacking {
    /// The order in which trees are written. A tree has the highest rank of its members, with two exceptions: a tree
    /// with a namespace or a definition comes first, and a tree with a ServiceAccount comes no later than `custom`.
    private enum Rank: Comparable {
        case container
        /// The objects that controllers create as soon as they see a namespace. They share its transaction if they fit.
        case namespaceDefault
        /// Kubernetes deletes a token whose account is missing.
        case account
        case configuration
        case custom
        /// Tokens, and objects whose owners are unknown. They come after the accounts, and after the likely owners.
        case dependent
        case workload
    }

    /// Covers the tags and lengths of a key's comparison, its write and its read.
    private static let overheadBytes = 64
    /// Covers the header that a server adds to a request.
    private static let headerBytes = 256
    /// The events that the smallest buffer of a watch holds. Source: `minWatchChanSize` of the API server's watch
    /// cache.
    private static let burstMax = 10
    private static let workloads: Set<String> = [
        "pods", "replicationcontrollers", "replicasets", "deployments", "statefulsets", "daemonsets", "jobs",
        "cronjobs", "horizontalpodautoscalers",
    ]

    /// The objects of each transaction, as indices into `UndeleteSelection.objects`.
    private(set) var transactions: [[Int]] = []
    /// The topmost owners of the trees that are too large for one transaction.
    private(set) var splitOwners: [Int] = []

    init() {}

    init(_ members: [Int], of selection: UndeleteSelection, limits: TransactionLimits) {
        let objects = selection.objects
        func size(_ tree: [Int]) -> Int {
            tree.reduce(0) { $0 + Self.size(of: objects[$1]) }
        }
        func fits(count: Int, bytes: Int) -> Bool {
            count <= limits.operationsMax && bytes + Self.headerBytes <= limits.bytesMax
        }

        var waiting = Self.trees(among: members, selection).reversed().map { (tree: $0, isWhole: true) }
        func paths(_ tree: [Int]) -> [String] { tree.compactMap { objects[$0].location?.resource.path } }
        let crowdedPaths = Set(Dictionary(grouping: paths(members)) { $0 }.filter { $1.count > Self.burstMax }.keys)

        var bytes = 0
        while let (tree, isWhole) = waiting.popLast() {
            let treeBytes = size(tree)
            if tree.count > 1, !fits(count: tree.count, bytes: treeBytes) {
                // The tree must be split. Its topmost owner comes first, so that no dependent is ever without its
                // owner.
                let top = tree[0]
                if isWhole { splitOwners.append(top) }
                let below = Self.trees(among: Array(tree.dropFirst()), selection)
                waiting += ([[top]] + below).reversed().map { ($0, false) }
            } else if let last = transactions.last, fits(count: last.count + tree.count, bytes: bytes + treeBytes),
                crowdedPaths.intersection(paths(tree)).isDisjoint(with: paths(last))
            {
                transactions[transactions.count - 1] += tree
                bytes += treeBytes
            } else {
                transactions.append(tree)
                bytes = treeBytes
            }
        }
    }

    private static func size(of object: StoredObject) -> Int {
        (object.value?.count ?? 0) + 3 * object.key.count + overheadBytes
    }

    /// Groups objects that are tied to each other, in the order of their ranks. In a tree, owners come first.
    private static func trees(among members: [Int], _ selection: UndeleteSelection) -> [[Int]] {
        var unvisited = Set(members)
        var trees: [(rank: Rank, members: [Int])] = []
        for start in members where unvisited.remove(start) != nil {
            var tree = [start]
            var next = 0
            while next < tree.count {
                let tied = selection.parents[tree[next]] + selection.children[tree[next]]
                tree += tied.filter { unvisited.remove($0) != nil }
                next += 1
            }

            let ranks = tree.map { rank(of: selection.objects[$0]) }
            let hasAccount = tree.contains { selection.objects[$0].location?.builtInName == "serviceaccounts" }
            let last = min(ranks.max() ?? .configuration, hasAccount ? .custom : .workload)
            trees.append((ranks.contains(.container) ? .container : last, ownersFirst(tree.sorted(), selection)))
        }

        return trees.sorted { ($0.rank, $0.members[0]) < ($1.rank, $1.members[0]) }.map(\.members)
    }

    /// Sorts a tree topologically, so that each object follows all its owners.
    private static func ownersFirst(_ tree: [Int], _ selection: UndeleteSelection) -> [Int] {
        guard tree.count > 1 else { return tree }

        var pendingParents = Dictionary(uniqueKeysWithValues: tree.map { ($0, 0) })
        for index in tree { pendingParents[index] = selection.parents[index].count { pendingParents[$0] != nil } }

        var ordered = tree.filter { pendingParents[$0] == 0 }
        var next = 0
        while next < ordered.count {
            for child in selection.children[ordered[next]] {
                pendingParents[child]? -= 1
                if pendingParents[child] == 0 { ordered.append(child) }
            }
            next += 1
        }

        // Objects that own each other in a cycle have no valid order, so they and their dependents come last.
        return ordered + tree.filter { pendingParents[$0] != 0 }
    }

    private static func rank(of object: StoredObject) -> Rank {
        guard let location = object.location else { return .configuration }
        if location.isNamespace || location.isDefinition { return .container }

        switch (location.builtInName, location.name) {
        case ("serviceaccounts", "default"), ("configmaps", "kube-root-ca.crt"): return .namespaceDefault
        case ("serviceaccounts", _): return .account
        case ("secrets", _) where object.relations?.account != nil: return .dependent
        case (let name, _) where workloads.contains(name): return .workload
        default:
            if location.isCustom { return .custom }
            return object.isOpaque ? .dependent : .configuration
        }
    }
}
