import MartletBackups
import MartletPrimitives
import RemoteStore

/// A record of an object with its parsed value, which all who look at the record share.
final class ReadVersion {
    let record: KeyRecord
    let location: ObjectLocation
    let parsed: ParsedObject
    private let registry: Registry
    private(set) lazy var object = StoredObject(record, in: registry, parsed: parsed)

    init(_ record: KeyRecord, at location: ObjectLocation, in registry: Registry) {
        self.record = record
        self.location = location
        self.registry = registry
        parsed = ParsedObject(record.value?.array ?? [])
    }

    var sizeBytes: Int { record.key.count + (record.value?.count ?? 0) }
}

/// The latest versions of the objects that were written last, so that their next change need not parse them again.
struct VersionCache {
    /// A parsed value takes about ten times the memory of its bytes.
    private static let sizeBytesMax = 1 << 20
    private static let countMax = 1000

    private var versions: [Bytes: ReadVersion] = [:]
    private var sizeBytes = 0

    mutating func take(_ key: Bytes) -> ReadVersion? {
        let version = versions.removeValue(forKey: key)
        sizeBytes -= version?.sizeBytes ?? 0
        return version
    }

    mutating func add(_ version: ReadVersion) {
        _ = take(version.record.key)
        if sizeBytes > Self.sizeBytesMax || versions.count >= Self.countMax { self = VersionCache() }

        versions[version.record.key] = version
        sizeBytes += version.sizeBytes
    }
}
