package import MartletMVCC
package import MartletWire

extension RangeRequestView {
    /// True if the API defines the numbers of the sort order and the sort target.
    package var isSortKnown: Bool { (0...2).contains(sortOrder) && (0...4).contains(sortTarget) }

    /// True if the request asks for the default order, by etcd's rule: a sort target without a sort order does not
    /// count, although the rows are then sorted by it. Source: etcd's `IsDefaultOrdering`.
    package var hasDefaultOrder: Bool { sortOrder == 0 || (sortOrder == 1 && sortTarget == 0) }
}

extension RangeQuery {
    /// Makes the query for a request. The natural order is ascending by key. A target other than KEY without an order
    /// differs from an ascending order; see `StoreReader.planSorted`. Source: docs/internals/etcd-behaviour.md, section
    /// 1.1.
    package init(_ request: RangeRequestView) {
        self.init(key: request.key, end: request.rangeEnd)
        limit = request.limit
        revision = request.revision
        keysOnly = request.keysOnly
        countOnly = request.countOnly

        target =
            switch request.sortTarget {
            case 1: .version
            case 2: .create
            case 3: .mod
            case 4: .value
            default: .key
            }
        order =
            switch request.sortOrder {
            case 1: target == .key ? .none : .ascend
            case 2: .descend
            default: .none
            }

        minModRevision = request.minModRevision
        maxModRevision = request.maxModRevision
        minCreateRevision = request.minCreateRevision
        maxCreateRevision = request.maxCreateRevision
    }
}
