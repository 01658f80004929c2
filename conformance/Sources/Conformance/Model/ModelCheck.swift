/// Checks every response and every event of a history against a `StoreModel`.
///
/// No search is needed, because the store names the order of its writes by their revisions. The writes are replayed in
/// that order, which must agree with their comparisons and with real time. Each read and each watch is then compared
/// with the result. Only the fields that an API server reads are compared.
struct ModelCheck {
    let history: History
    /// See `ModelOptions.excusesWatchRace`.
    let excusesWatchRace: Bool
    let floor: RevisionFloor<Duration, any Evidence>
    /// The witness's events.
    let witnessed: [(event: History.Event, delivery: History.Delivery)]
    /// The keys that can change without a response: by a write with an unknown outcome, or with their lease.
    let uncertainKeys: Set<String>
    /// The acknowledged creations and updates, in the order of their starts.
    private let puts: [History.Write]

    var model = StoreModel()
    /// The number of watches whose first events have lacked their previous pairs without a compaction.
    var bareStartCount = 0
    private var findings = Findings()

    static func violations(in history: History, excusesWatchRace: Bool = false) -> [Violation] {
        var check = ModelCheck(history, excusesWatchRace: excusesWatchRace)
        check.replayWrites()

        for write in history.writes { check.checkRefusal(write) }
        for read in history.reads { check.checkRead(read) }
        for deliveries in history.watches { check.checkWatch(deliveries) }
        return check.findings.violations
    }

    private init(_ history: History, excusesWatchRace: Bool) {
        self.history = history
        self.excusesWatchRace = excusesWatchRace
        uncertainKeys = Set(history.writes.filter { $0.isUnknown || $0.lease != nil }.map(\.key))
        puts = history.writes.filter { $0.revision != nil && $0.content != nil }
            .sorted { $0.span.start < $1.span.start }
        witnessed = history.watches.filter { $0.first?.watch.isWitness == true }.joined().compactMap { delivery in
            guard case .event(let event) = delivery.message else { return nil }
            return (event, delivery)
        }

        var sightings: [RevisionFloor<Duration, any Evidence>.Sighting] = []
        for write in history.writes {
            if let revision = write.revision { sightings.append((write.span.end, revision, write)) }
        }
        for read in history.reads where read.query.usesHeader {
            if let page = read.page { sightings.append((read.span.end, page.revision, read)) }
        }
        for (event, delivery) in witnessed { sightings.append((delivery.time, event.revision, delivery)) }
        floor = RevisionFloor(sightings)
    }

    mutating func report(_ property: Property, _ problem: String, _ evidence: [(any Evidence)?]) {
        findings.add(Violation(property, problem, evidence))
    }

    /// Returns whether all changes of the key are known. Those of an uncertain key are known only from the witness.
    func isKnown(_ key: String) -> Bool { history.witnessedRevision != nil || !uncertainKeys.contains(key) }

    func areKnown(_ keys: History.Keys) -> Bool {
        history.witnessedRevision != nil || !uncertainKeys.contains(where: keys.contains)
    }

    /// The revisions that the store can have had during a call.
    func window(of span: History.Span) -> ClosedRange<Int64> {
        let lowest = floor.revision(before: span.start)
        let nextPut = puts.dropFirst(puts.leadingCount { $0.span.start <= span.end }).first
        return lowest...max(lowest, (nextPut?.revision ?? .max) - 1)
    }

    /// Returns whether a compaction can have removed the state of `revision` by that time.
    func mayBeCompacted(_ revision: Int64, at time: Duration) -> Bool {
        history.mayHaveForeignCompactions || history.compactions.contains { $0.revision > revision && $0.time <= time }
    }

    func lastCompaction(before time: Duration) -> (any Evidence)? {
        guard let last = history.compactions.last(where: { $0.time <= time }) else { return nil }
        return History.Remark(
            span: History.Span(start: last.time, end: last.time), request: "compact at revision \(last.revision)",
            response: "(the last compaction before the violation)")
    }
}
