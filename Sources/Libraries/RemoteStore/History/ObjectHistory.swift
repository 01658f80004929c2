/// One write of an object, or its deletion.
public struct ObjectVersion: Sendable, Hashable {
    public enum Action: String, Sendable, Hashable {
        case created
        case modified
        case deleted
    }

    /// The revision of the write or the deletion.
    public let resourceVersion: ResourceVersion
    /// The stored value, which is never masked; nil for a deletion.
    public let bytes: [UInt8]?
    /// The field manager that an API server recorded for this write, such as `kubectl-edit`.
    public internal(set) var manager: String?
    /// The time of the write in seconds since 1970, if it is known. The store itself records no times.
    public internal(set) var seconds: Int64?
    package let createRevision: Int64

    package init(revision: Int64, createRevision: Int64, bytes: [UInt8]?, seconds: Int64? = nil) {
        resourceVersion = ResourceVersion(rawValue: revision)
        self.createRevision = createRevision
        self.bytes = bytes
        self.seconds = seconds
    }

    public var action: Action {
        if bytes == nil { return .deleted }
        return createRevision == resourceVersion.rawValue ? .created : .modified
    }
}

/// The known versions of the objects that have had one name. ``ObjectCollection/history(_:namespace:)`` reads them.
public struct ObjectHistory: Sendable {
    /// The history from one source: the object as it was at the first revision, and each change up to the last.
    package struct Part: Sendable {
        let versions: [ObjectVersion]
        let revisions: ClosedRange<Int64>

        package init(_ versions: [ObjectVersion], in revisions: ClosedRange<Int64>) {
            self.versions = versions

            // The first version may be older than the source's first revision. It was still current then, so the
            // revisions in between are known to have no change.
            let start = min(revisions.lowerBound, versions.first?.resourceVersion.rawValue ?? .max)
            self.revisions = start...revisions.upperBound
        }
    }

    /// The object's key in the store.
    public let key: String
    /// The oldest version comes first. The list is empty if no known revision has the object.
    public private(set) var versions: [ObjectVersion] = []
    package let resource: Resource
    /// The revisions of which every change is known, in order. There is a gap between any two ranges.
    package private(set) var known: [ClosedRange<Int64>] = []

    /// - Parameter parts: They may overlap, and may be in any order.
    package init(key: String, resource: Resource, parts: [Part]) {
        self.key = key
        self.resource = resource

        for range in parts.map(\.revisions).sorted(by: { $0.lowerBound < $1.lowerBound }) {
            if let last = known.last, range.lowerBound <= last.upperBound {
                known[known.count - 1] = last.lowerBound...max(last.upperBound, range.upperBound)
            } else {
                known.append(range)
            }
        }

        let byRevision = Dictionary(parts.flatMap(\.versions).map { ($0.resourceVersion, $0) }) { first, second in
            first.seconds == nil ? second : first
        }
        var earlier: [FieldManager] = []
        for var version in byRevision.values.sorted(by: { $0.resourceVersion < $1.resourceVersion }) {
            let managers = FieldManager.all(in: version.bytes ?? [])
            let writer = FieldManager.writer(among: managers, after: earlier)
            version.manager = writer?.name
            version.seconds = version.seconds ?? writer?.seconds
            versions.append(version)

            // The field managers are remembered across a deletion, because `undelete` writes the old entries again.
            if version.bytes != nil { earlier = managers }
        }
    }

    /// Changes before this revision have been compacted. It is 1 if the history is complete.
    public var knownSince: ResourceVersion { ResourceVersion(rawValue: known.first?.lowerBound ?? .max) }

    /// The version that was stored at a revision; nil if the object did not exist then.
    ///
    /// - Throws: `expired` or `tooLargeResourceVersion` if the history does not cover the revision.
    public func version(at revision: ResourceVersion) throws(ObjectStoreError) -> ObjectVersion? {
        guard let range = known.first(where: { $0.contains(revision.rawValue) }) else {
            let isFuture = revision.rawValue > (known.last?.upperBound ?? 0)
            let ranges = known.map { "\($0.lowerBound) to \($0.upperBound)" }.joined(separator: ", ")
            throw ObjectStoreError(
                isFuture ? .tooLargeResourceVersion : .expired,
                "revision \(revision) is not among the known revisions (\(ranges))", key: key)
        }

        let version = versions.last { range.lowerBound...revision.rawValue ~= $0.resourceVersion.rawValue }
        return version?.action == .deleted ? nil : version
    }

    /// A unified diff between the object's states at two revisions; empty if they do not differ.
    ///
    /// Secrets have sizes instead of values.
    public func difference(from old: ResourceVersion, to new: ResourceVersion, showsSecrets: Bool = false)
        throws(ObjectStoreError) -> String
    {
        let diff = VersionDiff(resource: resource, showsSecrets: showsSecrets)
        return diff.text(
            from: try version(at: old)?.bytes, at: old.rawValue, to: try version(at: new)?.bytes, at: new.rawValue)
    }

    /// What the version at an index of ``versions`` changed, as the hunks of a unified diff. A created object and the
    /// oldest version are shown whole. The text is empty for a deletion.
    public func changes(at index: Int, showsSecrets: Bool = false) -> String {
        let version = versions[index]
        guard version.action != .deleted else { return "" }

        let hasPredecessor = index > 0 && versions[index - 1].createRevision == version.createRevision
        return VersionDiff(resource: resource, showsSecrets: showsSecrets)
            .hunks(from: hasPredecessor ? versions[index - 1].bytes : nil, to: version.bytes)
    }

    /// True if the object of the first revision is gone at the second. Both revisions must be known.
    package func wasDeleted(between first: Int64, and second: Int64) throws(ObjectStoreError) -> Bool {
        guard let old = try version(at: ResourceVersion(rawValue: first)) else { return false }
        return try version(at: ResourceVersion(rawValue: second))?.createRevision != old.createRevision
    }
}
