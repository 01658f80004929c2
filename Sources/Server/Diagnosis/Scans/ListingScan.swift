package import MartletMVCC
package import MartletPrimitives

/// Lists the keys and prefixes directly under a prefix. Each row takes O(log keys), however many keys it stands for.
package final class ListingScan: StoreScan {
    private static let rowsMax = 200

    private let grouping: KeyGrouping
    private var unread: KeyScope
    private var listing = KeyListing()

    package init(scope: KeyScope, prefix: Bytes, from start: Bytes) {
        grouping = .level(under: prefix)
        unread = scope.under(prefix)
        unread.drop(before: start)
    }

    package func step(_ source: ScannedStore) throws(StoreError) -> (any Report)? {
        guard let span = unread.spans.first else { return listing }
        guard let key = try source.rows(span.start, span.queryEnd, limit: 1).first?.key else {
            unread.dropFirstSpan()
            return nil
        }

        let shown = Bytes(Array(key.array.prefix(KeyRow.keyBytesMax)))
        guard listing.rows.count < Self.rowsMax else {
            listing.next = KeyText.encode(shown)
            return listing
        }

        var row = KeyRow()
        // An overlong key is truncated, and shares a row with all keys that have the same beginning.
        if let prefix = grouping.prefix(of: shown) ?? (shown.count < key.count ? shown : nil) {
            row.key = KeyText.encode(prefix)
            row.isPrefix = true
            for span in unread.under(prefix).spans {
                let size = source.size(span.start, span.queryEnd)
                row.keys += size.keys
                row.bytes += size.rowBytes
            }
            unread.drop(throughPrefix: prefix)
        } else {
            row.key = KeyText.encode(key)
            row.keys = 1
            row.bytes = source.size(key).rowBytes
            unread.drop(through: key)
        }
        listing.rows.append(row)
        return nil
    }
}

extension KeyRow {
    /// Longer keys are truncated, so that responses stay small and keys fit into URLs.
    static let keyBytesMax = 1024
}
