import MartletPrimitives

/// The writes of a few minutes, by resource and by object. Its memory is bounded, whatever the keys are.
struct WritePeriod: Sendable {
    /// When a table has more rows than this, it forgets the half that was written least.
    private static let rowsMax = 256
    private static let closedResourcesMax = 32
    private static let grouping = KeyGrouping.resources(root: "/registry/")

    struct Resource: Sendable {
        var diskBytes = 0.0
        /// The key that was created last.
        var newest: Bytes?
        /// The fields below are set when the period closes.
        var busiest: (key: Bytes, diskBytes: Double)?
        var objects = 0
        var dataBytes = 0
    }

    /// The resources by their prefix. Keys without a prefix share the empty one.
    private(set) var resources: [Bytes: Resource] = [:]
    private var diskBytesByKey: [Bytes: Double] = [:]
    private(set) var days = 0.0
    /// How much the store's data, without its history, has grown in this period.
    private(set) var grownBytes = 0

    mutating func add(_ write: SampledWrite) {
        let prefix = Self.prefix(of: write.key)
        resources[prefix, default: Resource()].diskBytes += write.diskBytes
        if write.isCreation { resources[prefix]?.newest = write.key }
        diskBytesByKey[write.key, default: 0] += write.diskBytes

        Self.trim(&resources, by: \.diskBytes)
        Self.trim(&diskBytesByKey) { $0 }
    }

    /// Ends the period, and keeps only the busiest resources, each with its busiest object.
    mutating func close(days: Double, grownBytes: Int, in store: some MeteredStore) {
        self.days = days
        self.grownBytes = grownBytes

        for (key, diskBytes) in Self.ascending(diskBytesByKey, by: { $0 }) {
            resources[Self.prefix(of: key)]?.busiest = (key, diskBytes)
        }
        diskBytesByKey = [:]

        let busiest = Self.ascending(resources, by: \.diskBytes).suffix(Self.closedResourcesMax)
        resources = Dictionary(uniqueKeysWithValues: busiest.map { ($0.key, $0.value) })

        for prefix in Array(resources.keys) {
            let size = store.size(under: prefix)
            resources[prefix]?.objects = size.keys
            resources[prefix]?.dataBytes = size.rowBytes
        }
    }

    private static func prefix(of key: Bytes) -> Bytes { grouping.prefix(of: key) ?? Bytes() }

    private static func trim<Row>(_ table: inout [Bytes: Row], by weight: (Row) -> Double) {
        guard table.count > rowsMax else { return }
        for (key, _) in ascending(table, by: weight).prefix(rowsMax / 2) { table[key] = nil }
    }

    /// The keys break ties, so that the order of a dictionary decides nothing.
    static func ascending<Row>(_ table: [Bytes: Row], by weight: (Row) -> Double) -> [(key: Bytes, value: Row)] {
        table.sorted { (weight($0.value), $0.key) < (weight($1.value), $1.key) }
    }
}
