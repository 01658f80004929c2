/// Compares gets, counts and lists with the model.
extension ModelCheck {
    mutating func checkRead(_ read: History.Read) {
        let query = read.query
        guard let page = read.page else { return checkCompacted(read) }

        if query.usesHeader, let seen = floor.newest(before: read.span.start), page.revision < seen.revision {
            report(
                .freshReads, "a read has revision \(page.revision) after \(seen.revision) had been seen",
                [seen.source, read])
        }
        if query.form != .stream, page.revision < query.revision {
            report(.freshReads, "a response's header is older than the requested revision", [read])
        }
        guard areKnown(query.keys) else { return }

        if query.usesHeader {
            compare(read, page, at: page.revision)
        } else if query.revision > 0 {
            compare(read, page, at: query.revision)
        } else {
            checkSummary(read, page)
        }
    }

    private mutating func checkCompacted(_ read: History.Read) {
        // A compaction can overtake a read of the present too, for example between two parts of a stream.
        var revision = read.query.revision
        if revision == 0 { revision = floor.revision(before: read.span.start) }

        if mayBeCompacted(revision, at: read.span.end) { return }
        report(
            .retention, "revision \(revision) was refused, although nobody had compacted it",
            [lastCompaction(before: read.span.end), read])
    }

    /// A count or a list of keys may be of any moment during the call.
    private mutating func checkSummary(_ read: History.Read, _ page: History.Page) {
        let keys = read.query.keys
        let revisions = model.revisions(of: keys, within: window(of: read.span))
        let isPossible = revisions.contains { revision in
            let rows = model.rows(keys, at: revision)
            if read.query.form == .count { return rows.count == page.count }
            return rows.map(\.key) == page.rows.map(\.key)
        }
        if isPossible { return }

        let count = model.rows(keys, at: revisions[0]).count
        report(
            .counts, "a \(read.query) fits no moment of the call; revision \(revisions[0]) has \(count) keys",
            [floor.newest(before: read.span.start)?.source, read])
    }

    private mutating func compare(_ read: History.Read, _ page: History.Page, at revision: Int64) {
        let query = read.query
        let all = model.rows(query.keys, at: revision)

        // A page may be shorter than its limit, because the API server then asks for the next one.
        var expected = all[...]
        if query.limit > 0 { expected = all.prefix(min(query.limit, max(1, page.rows.count))) }

        guard expected.elementsEqual(page.rows) else {
            let equalCount = zip(expected, page.rows).prefix { $0.0 == $0.1 }.count
            let wanted = expected.dropFirst(equalCount).first
            let got = page.rows.dropFirst(equalCount).first
            let key = [wanted?.key, got?.key].compactMap { $0 }.min() ?? ""
            return report(
                .rows,
                "row \(equalCount + 1) at revision \(revision): expected \(wanted?.description ?? "none"), "
                    + "got \(got?.description ?? "none")",
                evidence(about: key, at: revision, read))
        }
        if query.form == .get { return }

        // The count of a stream only tells the client how many rows remain.
        let hasMore = page.rows.count < all.count
        let isCountWrong = (query.form == .list || hasMore) && page.count != all.count
        if page.hasMore != hasMore || isCountWrong {
            report(.counts, "a page at revision \(revision): expected count \(all.count) and more \(hasMore)", [read])
        }
    }

    /// The change that the read had to see, the key's next changes, and a compaction that has covered the first.
    private func evidence(about key: String, at revision: Int64, _ read: History.Read) -> [(any Evidence)?] {
        let last = model.lastChange(of: key, at: revision)
        var evidence: [(any Evidence)?] = [last?.cause, read]

        for next in model.changes(of: key, after: revision).prefix(2) where next.cause.span.start < read.span.end {
            evidence.append(next.cause)
        }
        if let last, mayBeCompacted(last.revision - 1, at: read.span.end) {
            evidence.append(lastCompaction(before: read.span.end))
        }
        return evidence
    }
}
