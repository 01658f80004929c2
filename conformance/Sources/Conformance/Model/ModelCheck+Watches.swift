/// Compares the responses of watches with the model.
extension ModelCheck {
    /// etcd 3.7.1 starts a watch a moment before it notes `prev_kv`, so on a busy machine the first events of a rare
    /// watch lack their previous pairs. An API server then lists again. This many watches of a round may start so.
    /// It is a share, because a round on a slow store has many more watches.
    private var bareStartsMax: Int { max(3, history.watches.count / 20) }

    /// The changes that a watch has received, by their positions in the model. Those of one revision may come in any
    /// order.
    private struct Cursor {
        let keys: History.Keys
        var position: Int
        var received: Set<Int> = []
        var hasHadPreviousPair = false
        var hasBareStart = false

        /// The oldest change that the watch has yet to receive.
        mutating func nextDue(in model: StoreModel) -> StoreModel.Change? {
            while position < model.changes.count {
                let change = model.changes[position]
                if keys.contains(change.key), !received.contains(position) { return change }
                position += 1
            }
            return nil
        }
    }

    mutating func checkWatch(_ deliveries: [History.Delivery]) {
        guard let watch = deliveries.first?.watch else { return }
        var cursor = Cursor(keys: watch.keys, position: model.changes.leadingCount { $0.revision < watch.start })
        var last: (revision: Int64, delivery: History.Delivery)?

        for delivery in deliveries {
            switch delivery.message {
            case .event(let event):
                if let last, event.revision < last.revision {
                    report(
                        .eventOrder, "revision \(event.revision) came after \(last.revision)",
                        [last.delivery, delivery])
                }
                checkEvent(event, delivery, after: last?.delivery, &cursor)
                last = (event.revision, delivery)

            case .progress(let revision):
                if let due = cursor.nextDue(in: model), due.revision <= revision {
                    report(
                        .progress, "progress was told up to \(revision) before the event of \(due.revision) had come",
                        [due.cause, last?.delivery, delivery])
                } else if let last, revision < last.revision {
                    report(.progress, "progress went back behind an event", [last.delivery, delivery])
                }

            case .compacted:
                if mayBeCompacted(last?.revision ?? watch.start - 1, at: delivery.time) { continue }
                report(
                    .retention, "a watch was cancelled, although nobody had compacted its next revision",
                    [lastCompaction(before: delivery.time), last?.delivery, delivery])
            }
        }
    }

    private mutating func checkEvent(
        _ event: History.Event, _ delivery: History.Delivery, after last: History.Delivery?, _ cursor: inout Cursor
    ) {
        while let due = cursor.nextDue(in: model), due.revision < event.revision {
            report(
                .eventDelivery, "a watch skipped the event of revision \(due.revision)", [due.cause, last, delivery])
            cursor.position += 1
        }

        let isWitnessed = event.revision <= (history.witnessedRevision ?? 0)
        guard isWitnessed || !uncertainKeys.contains(event.key) else { return }

        guard delivery.watch.keys.contains(event.key) else {
            return report(.eventContent, "a watch got an event of a key outside its range", [delivery])
        }
        guard let position = model.position(of: event.key, at: event.revision),
            model.changes[position].revision == event.revision
        else {
            let write = history.writes.first { $0.content != nil && $0.content == event.content }
            return report(.eventContent, "no write of \(event.key) has revision \(event.revision)", [write, delivery])
        }

        if event.revision < delivery.watch.start {
            report(.eventOrder, "a watch got an event from before its start", [delivery])
        } else if !cursor.received.insert(position).inserted {
            report(.eventOrder, "a watch got the event of revision \(event.revision) twice", [last, delivery])
        }
        compare(event, delivery, with: model.changes[position], &cursor)
    }

    private mutating func compare(
        _ event: History.Event, _ delivery: History.Delivery, with change: StoreModel.Change, _ cursor: inout Cursor
    ) {
        if event.previous != nil { cursor.hasHadPreviousPair = true }

        let before = model.lastChange(of: event.key, at: event.revision - 1)
        let problem: String
        if event.content != change.content {
            problem = "differs from its write"
        } else if event.isCreation != (before?.content == nil) {
            problem = "confuses a creation with an update"
        } else if event.previous == before?.content {
            return
        } else if event.previous != nil {
            problem = "has a wrong previous pair"
        } else if mayBeCompacted(event.revision - 1, at: delivery.time) {
            return
        } else if excuseBareStart(event, of: delivery.watch, &cursor) {
            return
        } else {
            problem = "has no previous pair"
        }

        report(
            .eventContent, "the event of \(event.key) at \(event.revision) \(problem)",
            [before?.cause, change.cause, delivery])
    }

    /// etcd notes `prev_kv` before it confirms a watch, so its race cannot touch a change that is made later.
    private mutating func excuseBareStart(
        _ event: History.Event, of watch: History.Watch, _ cursor: inout Cursor
    ) -> Bool {
        guard excusesWatchRace, !cursor.hasHadPreviousPair else { return false }

        let revisionsAtConfirmation = window(of: History.Span(start: watch.confirmed, end: watch.confirmed))
        guard event.revision <= revisionsAtConfirmation.upperBound else { return false }

        if !cursor.hasBareStart { bareStartCount += 1 }
        cursor.hasBareStart = true
        return bareStartCount <= bareStartsMax
    }
}
