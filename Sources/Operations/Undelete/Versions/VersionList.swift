import MartletBackups
import MartletPrimitives
package import RemoteStore

/// Chooses an object, and what is needed of its versions.
package struct VersionQuery {
    let key: String
    let resource: Resource
    /// Backups are read no further back than this time.
    package var sinceSeconds: Int?
    /// The revisions whose values are needed. If there are any, the versions are not described.
    package var comparedRevisions: [Int64] = []
    package var needsChanges = false
    package var showsSecrets = false

    package init(key: String, resource: Resource) {
        self.key = key
        self.resource = resource
    }

    /// Backups are read back to this revision.
    package var oldestRevision: Int64 { comparedRevisions.min() ?? 1 }
}

/// One version of an object, without its value.
package struct ListedVersion {
    package let revision: Int64
    package var manager: String?
    let valueHash: Int
    var hunks: RecordSpool.Entry?
    package var seconds: Int64?
    package let action: ObjectVersion.Action
    /// True if the time is that of the backups, and not that of a field manager.
    var hasExactTime: Bool
    /// False for the first version of a part, whose predecessor is in another part or unknown.
    var isDescribed = false

    init(_ version: ObjectVersion) {
        revision = version.resourceVersion.rawValue
        valueHash = Bytes(version.bytes ?? []).hashValue
        seconds = version.seconds
        action = version.action
        hasExactTime = version.seconds != nil
    }
}

/// All known versions of an object, with the values of only a few.
package struct VersionList {
    /// The oldest version comes first.
    package private(set) var versions: [ListedVersion] = []
    /// The known revisions. It has the versions only at the ends of their ranges, and at the compared revisions.
    package let outline: ObjectHistory
    let reader: VersionReader

    init(_ reader: VersionReader) {
        self.reader = reader
        let parts = reader.parts.map { part in
            ObjectHistory.Part(part.kept.map { ObjectVersion($0.load()) }, in: part.revisions)
        }
        outline = ObjectHistory(key: reader.query.key, resource: reader.query.resource, parts: parts)

        for version in reader.parts.flatMap(\.listed).sorted(by: { $0.revision < $1.revision }) { merge(version) }
        for index in versions.indices where !versions[index].isDescribed {
            let kept = outlineIndex(of: versions[index]).map { outline.versions[$0] }
            versions[index].manager = kept?.manager
            versions[index].seconds = versions[index].seconds ?? kept?.seconds
        }
    }

    /// What a version changed, as the hunks of a unified diff. The query must have asked for that.
    package func changes(of version: ListedVersion) throws(UndeleteError) -> String {
        let hunks = version.hunks?.load().value
        if let failure = reader.spool.failure { throw failure }

        guard !version.isDescribed, let index = outlineIndex(of: version) else {
            return String(decoding: hunks?.array ?? [], as: UTF8.self)
        }
        return outline.changes(at: index, showsSecrets: reader.query.showsSecrets)
    }

    /// Where parts overlap, one may know a version's predecessor, and another its time.
    private mutating func merge(_ version: ListedVersion) {
        guard let known = versions.last, known.revision == version.revision else { return versions.append(version) }

        let last = versions.count - 1
        if !known.isDescribed { versions[last] = version }
        if let exact = [known, version].first(where: \.hasExactTime) {
            versions[last].seconds = exact.seconds
            versions[last].hasExactTime = true
        }
    }

    private func outlineIndex(of version: ListedVersion) -> Int? {
        outline.versions.firstIndex { $0.resourceVersion.rawValue == version.revision }
    }
}
