/// The contents of a store by prefix. Keys and prefixes are in the form of `KeyText`.
package struct UsageReport: Report {
    package var revision = 0
    /// The figures of the history cover the revisions after this one.
    package var historyAfter = 0
    /// False if the history since the last compaction was too long to read it all.
    package var isHistoryComplete = true
    /// The length of the period that `recentWrites` covers; 0 if the caller gave a start revision instead.
    package var recentSeconds = 0.0
    package var rows: [UsageRow] = []
    package var largest: [KeyRow] = []

    package init() {}

    package mutating func list(_ field: inout ReportFields) {
        field("revision", &revision)
        field("historyAfter", &historyAfter)
        field("isHistoryComplete", &isHistoryComplete)
        field("recentSeconds", &recentSeconds)
        field("rows", &rows)
        field("largest", &largest)
    }
}

/// The keys with one prefix.
package struct UsageRow: Report {
    package var prefix = ""
    package var keys = 0
    /// The size of the current records: keys, values, and about 15 bytes of numbers for each.
    package var bytes = 0
    /// Puts of the existing keys since their creation.
    package var writes = 0
    /// Puts and deletes in the history.
    package var revisions = 0
    /// The size of the records in the history that are no longer current.
    package var historyBytes = 0
    package var recentWrites = 0
    /// This member's watchers whose range begins in the prefix.
    package var watchers = 0

    package init() {}

    package mutating func list(_ field: inout ReportFields) {
        field("prefix", &prefix)
        field("keys", &keys)
        field("bytes", &bytes)
        field("writes", &writes)
        field("revisions", &revisions)
        field("historyBytes", &historyBytes)
        field("recentWrites", &recentWrites)
        field("watchers", &watchers)
    }
}

/// A key, or a prefix that stands for all keys under it.
package struct KeyRow: Report {
    package var key = ""
    package var isPrefix = false
    package var keys = 0
    package var bytes = 0

    package init() {}

    package mutating func list(_ field: inout ReportFields) {
        field("key", &key)
        field("isPrefix", &isPrefix)
        field("keys", &keys)
        field("bytes", &bytes)
    }
}

/// A page of the keys and prefixes directly under a prefix.
package struct KeyListing: Report {
    package var rows: [KeyRow] = []
    /// The first key of the next page.
    package var next: String?

    package init() {}

    package mutating func list(_ field: inout ReportFields) {
        field("rows", &rows)
        field("next", &next)
    }
}

/// A page of a key's versions, the newest first.
package struct KeyHistory: Report {
    package var versions: [VersionRow] = []
    /// The revision at which the next page begins; nil if the last compaction is reached.
    package var next: Int?

    package init() {}

    package mutating func list(_ field: inout ReportFields) {
        field("versions", &versions)
        field("next", &next)
    }
}

/// One change of a key.
package struct VersionRow: Report {
    package var revision = 0
    /// The key's version after the change; 0 for a deletion.
    package var version = 0
    /// The newest revision at which the key is known to have this version. A compaction reaches it last.
    package var lastRevision = 0

    package init() {}

    package init(revision: Int, version: Int, lastRevision: Int) {
        self.revision = revision
        self.version = version
        self.lastRevision = lastRevision
    }

    package mutating func list(_ field: inout ReportFields) {
        field("revision", &revision)
        field("version", &version)
        field("lastRevision", &lastRevision)
    }
}
