import MartletBackups
import MartletPrimitives
import Testing

@testable import MartletUndelete

@Suite("undelete: the search for the deletion") struct DeletionSearchTests {
    private typealias Samples = UndeleteSamples

    /// A store's changes, from revision 2 on.
    private struct History {
        var records: [KeyRecord] = []
        var created: [Bytes: Int64] = [:]
        var revision: Int64 = 1
        var seconds = 1000

        @discardableResult
        mutating func put(_ path: String, _ value: Bytes = Samples.value()) -> Int64 {
            revision += 1
            let key = Samples.key(path)
            created[key] = created[key] ?? revision
            records.append(KeyRecord(key: key, value: value, revision: revision, createRevision: created[key] ?? 0))
            records[records.count - 1].seconds = seconds
            return revision
        }

        @discardableResult
        mutating func terminate(_ path: String) -> Int64 { put(path, Samples.value(isTerminating: true)) }

        @discardableResult
        mutating func delete(_ paths: String...) -> Int64 {
            revision += 1
            for key in paths.map(Samples.key) {
                created[key] = nil
                records.append(KeyRecord(key: key, value: nil, revision: revision, createRevision: 0))
                records[records.count - 1].seconds = seconds
            }
            return revision
        }

        /// Reads parts of the history, which are given the newest first. Without any, it reads all of it.
        func search(_ path: String, limit: Int64? = nil, _ parts: ClosedRange<Int64>...) -> DeletionSearch {
            var search = DeletionSearch(Samples.scope(path), limit: limit, live: created)
            for part in parts.isEmpty ? [1...(limit ?? revision)] : parts {
                var state: [Bytes: KeyRecord] = [:]
                for record in records where record.revision <= part.lowerBound { state[record.key] = record }
                for var record in state.values where record.value != nil {
                    record.seconds = nil
                    search.add(record)
                }

                for record in records where record.revision > part.lowerBound && record.revision <= part.upperBound {
                    search.add(record)
                }
                search.endPart(part)
            }

            return search
        }
    }

    private var history = History()

    @Test("the source is the revision before the first terminating version of the latest deletion")
    mutating func beginning() throws {
        var beginnings: [Int64] = []
        for _ in 0..<2 {
            history.put("namespaces/shop")
            history.put("namespaces/shop2")
            history.seconds += 100
            beginnings.append(history.terminate("namespaces/shop"))
            history.seconds += 5
            history.terminate("namespaces/shop")
            history.delete("namespaces/shop")
            history.delete("namespaces/shop2")
        }

        let latest = SourceChoice(revision: beginnings[1] - 1, reason: .deletion(seconds: 1205))
        #expect(try history.search("namespaces/shop").choice() == latest)

        history.put("namespaces/shop")
        #expect(try history.search("namespaces/shop").choice() == latest, "a second run finds the same deletion")

        let whole = beginnings[0] - 2
        let named = SourceChoice(revision: whole, reason: .named)
        #expect(try history.search("namespaces/shop", limit: whole).choice() == named)
        for limit in beginnings[0]...beginnings[0] + 3 {
            #expect(try history.search("namespaces/shop", limit: limit).choice()?.revision == beginnings[0] - 1)
        }
    }

    @Test("an object that went with its namespace or definition is taken from before that", arguments: [true, false])
    mutating func container(isNamespace: Bool) throws {
        let container = isNamespace ? "namespaces/shop" : Samples.widgets
        history.put(container)
        for name in ["shop/early", "shop/a", "shop/b", "depot/late"] { history.put("example.com/widgets/" + name) }

        let early = history.delete("example.com/widgets/shop/early")
        let began = history.terminate(container)
        history.delete("example.com/widgets/shop/a")
        history.delete("example.com/widgets/shop/b")
        history.delete(container)
        for path in ["example.com/widgets/shop/b", "example.com/widgets/"] {
            #expect(try history.search(path).choice()?.revision == began - 1)
        }

        let late = history.delete("example.com/widgets/depot/late")
        #expect(try history.search("example.com/widgets/").choice()?.revision == late - 1)
        #expect(try history.search("example.com/widgets/shop/early").choice()?.revision == early - 1)
    }

    @Test("a deletion that began before a part needs the part before, and a gap gives the state before the gap")
    mutating func parts() throws {
        history.put("namespaces/shop")
        history.put("other")
        history.put("other")
        let began = history.terminate("namespaces/shop")
        history.terminate("namespaces/shop")
        let end = history.delete("namespaces/shop")

        let short = history.search("namespaces/shop", began + 1...end)
        #expect(try short.choice() == nil)
        #expect(short.failure(source: "it", advice: "").message.contains("from before the deletion began"))

        #expect(
            try history.search("namespaces/shop", began + 1...end, 2...began + 1).choice()
                == SourceChoice(revision: began - 1, reason: .deletion(seconds: 1000)))

        #expect(try history.search("namespaces/shop", end...end).choice() == nil)
        for newer in [began + 1, end] {
            #expect(
                try history.search("namespaces/shop", newer...end, 2...3).choice()
                    == SourceChoice(revision: 3, reason: .unseenDeletion))
        }
    }

    @Test("a deletion after the end of the source wins over an older one in it")
    mutating func staleSource() throws {
        history.put("secrets/shop/a")
        history.delete("secrets/shop/a")
        let end = history.put("secrets/shop/a")
        history.delete("secrets/shop/a")

        let expected = SourceChoice(revision: end, reason: .unseenDeletion)
        #expect(try history.search("secrets/shop/a", 1...end).choice() == expected)

        history.put("secrets/shop/a")
        #expect(try history.search("secrets/shop/a", 1...end).choice() == expected, "the key has been brought back")
    }

    @Test("without a deletion, or without the named revision, there is no choice")
    mutating func nothing() throws {
        history.put("namespaces/shop")
        history.put("pods/shop/a")
        let end = history.delete("pods/shop/a")

        let search = history.search("namespaces/shop")
        #expect(try search.choice() == nil)
        #expect(search.failure(source: "it", advice: "").message.contains("If only its objects were deleted"))

        let future = history.search("namespaces/shop", limit: 9, 1...end)
        #expect(try future.choice() == nil)
        #expect(future.failure(source: "it", advice: "").message.contains("lacks revision 9"))
    }

    @Test("the beginning is not guessed for a namespace that cannot be read")
    mutating func opaque() throws {
        for path in ["namespaces/shop", "namespaces/shop", "secrets/a/b"] { history.put(path, Samples.encrypted("a")) }
        let end = history.delete("namespaces/shop", "secrets/a/b")

        let search = history.search("namespaces/shop")
        #expect(throws: UndeleteError.self) { try search.choice() }
        #expect(try history.search("namespaces/shop", limit: 2).choice()?.revision == 2)
        #expect(try history.search("secrets/a/b").choice()?.revision == end - 1)
    }

    @Test("a run of deletions under a prefix ends at", arguments: ["a pause", "a change", "a deletion of several"])
    mutating func run(end: String) throws {
        for name in ["old", "older", "a", "b", "c"] { history.put("pods/shop/" + name) }
        history.put("pods/shop/owned", Samples.value(owners: ["set"]))

        let earlier =
            end == "a deletion of several"
            ? history.delete("pods/shop/old", "pods/shop/older") : history.delete("pods/shop/old")
        if end == "a pause" { history.seconds += 61 }
        if end == "a change" { history.put("pods/shop/c") }

        let began = history.delete("pods/shop/a")
        history.seconds += 60
        history.terminate("pods/shop/b")
        history.delete("pods/shop/c")
        history.delete("pods/shop/b")

        history.seconds += 3600
        history.delete("pods/shop/owned")

        let choice = try #require(try history.search("pods/").choice())
        #expect(choice.revision == began - 1)
        #expect(choice.earlierCount == (end == "a deletion of several" ? 2 : 1))
        #expect(choice.earlierRevision == earlier - 1)
        #expect(!choice.mayBeginEarlier)
    }

    @Test("a run that reaches the oldest part may have begun before it")
    mutating func runAcrossParts() throws {
        for name in ["a", "b"] { history.put("configmaps/shop/" + name) }
        let first = history.delete("configmaps/shop/a")
        let end = history.delete("configmaps/shop/b")

        #expect(try history.search("configmaps/", first...end).choice()?.mayBeginEarlier == true)
        #expect(
            try history.search("configmaps/", first...end, 1...first).choice()
                == SourceChoice(revision: first - 1, reason: .deletion(seconds: 1000)))
    }
}
