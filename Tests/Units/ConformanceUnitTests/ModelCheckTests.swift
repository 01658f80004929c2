import Testing

@testable import MartletConformance

extension ConformanceUnitTests {
    @Suite("the model check") struct ModelCheckTests {
        private let script = HistoryScript()
        private let old = HistoryScript.row("old", 10)
        private let new = HistoryScript.row("new", 20)

        private var violatedSoFar: Set<Property> {
            Set(ModelCheck.violations(in: script.history, excusesWatchRace: true).map(\.property))
        }

        /// The properties that are violated if these calls follow those of `script`, which stays as it was.
        private func violated(by calls: (HistoryScript) -> Void) -> Set<Property> {
            let before = (script.history, script.now)
            defer { (script.history, script.now) = before }
            calls(script)
            return violatedSoFar
        }

        @Test func writesNeedTheirComparison() {
            #expect(violated { $0.write("x", ifAt: 20, .succeeded(revision: 30)) } == [])
            #expect(violated { $0.write("x", ifAt: 0, .succeeded(revision: 30)) } == [.compareAndSwap])
            #expect(violated { $0.write(nil, ifAt: 10, .succeeded(revision: 30)) } == [.compareAndSwap])

            script.write(nil, ifAt: 20, .succeeded(revision: 30))
            #expect(violated { $0.write(nil, ifAt: 20, .succeeded(revision: 30)) } == [.singleDeletion])
        }

        @Test func revisionsAreUniqueAndFollowRealTime() {
            #expect(violated { $0.write("x", ifAt: 0, .succeeded(revision: 15), key: "b") } == [.revisions])

            script.overlap()
            #expect(violated { $0.write("x", ifAt: 0, .succeeded(revision: 15), key: "b") } == [])
            #expect(violated { $0.write("x", ifAt: 0, .succeeded(revision: 20), key: "b") } == [.revisions])
        }

        @Test func conflictsNeedACauseAndTheCurrentRow() {
            #expect(violated { $0.write("x", ifAt: 10, .conflict(new)) } == [])
            #expect(violated { $0.write("x", ifAt: 20, .conflict(new)) } == [.conflicts])
            #expect(violated { $0.write("x", ifAt: 5, .conflict(old)) } == [.conflicts])
            #expect(violated { $0.write("x", ifAt: 0, .conflict(nil), key: "b") } == [.conflicts])
        }

        @Test func readsHaveTheRowsOfTheirRevision() {
            #expect(violated { $0.read(.list, at: 15, [old]) } == [])
            #expect(violated { $0.read(.stream, at: 15, [new]) } == [.rows])
            #expect(violated { $0.read(.list, header: 10, [old]) } == [.freshReads])
            #expect(violated { $0.read(.count, [], count: 2) } == [.counts])

            script.overlap()
            #expect(violated { $0.read(.list, header: 10, [old]) } == [])
        }

        @Test func onlyAPageThatSaysSoMayBeShort() {
            script.write("x", ifAt: 0, .succeeded(revision: 30), key: "pods/b")

            #expect(violated { $0.read(.list, limit: 5, header: 30, [new], count: 2, hasMore: true) } == [])
            #expect(violated { $0.read(.list, header: 30, [new], count: 2, hasMore: true) } == [.rows])
            #expect(violated { $0.read(.stream, limit: 1, header: 30, [new], count: 2) } == [.counts])
        }

        @Test func watchesGetEachChangeOnce() {
            #expect(violated { $0.watch(from: 5, $0.creation, .progress(19), $0.update, .progress(25)) } == [])
            #expect(violated { $0.watch(from: 5, $0.update) } == [.eventDelivery])
            #expect(violated { $0.watch(from: 11, $0.update, $0.update) } == [.eventOrder])
            #expect(violated { $0.watch(from: 11, $0.creation, $0.update) } == [.eventOrder])
            #expect(violated { $0.watch(from: 11, .progress(20), $0.update) } == [.progress])
            #expect(violated { $0.watch(from: 11, HistoryScript.event("new", 20, after: "x")) } == [.eventContent])
            #expect(violated { $0.watch("nodes/", from: 11, $0.update) } == [.eventContent])
        }

        @Test func onlyACompactionExcusesLostHistory() {
            script.write("newer", ifAt: 20, .succeeded(revision: 30))
            let loseHistory: (HistoryScript) -> Void = {
                $0.watch(from: 11, $0.update, HistoryScript.event("newer", 30, after: "new", hasPrevious: false))
                $0.read(.list, at: 29, nil)
            }
            #expect(violated { $0.watch(from: 11, .compacted) } == [.retention])

            script.compact(29)
            #expect(violated { $0.watch(from: 11, .compacted) } == [])
            #expect(violated(by: loseHistory) == [.eventContent, .retention])

            script.compact(30)
            #expect(violated(by: loseHistory) == [])
        }

        @Test func onlyAFewWatchesMayStartWithoutPreviousPairs() {
            let bare = HistoryScript.event("new", 20, after: "old", hasPrevious: false)
            for _ in 0..<3 { script.watch(from: 11, bare) }
            #expect(violatedSoFar == [])

            script.watch(from: 11, bare)
            #expect(violatedSoFar == [.eventContent])

            for _ in 0..<76 { script.watch(from: 11, script.update) }
            #expect(violatedSoFar == [])
        }

        @Test func theRaceExcusesNoChangeAfterTheConfirmation() {
            let earlier = HistoryScript.event("new", 20, after: "old", hasPrevious: false)
            let later = HistoryScript.event("newer", 30, after: "new", hasPrevious: false)
            script.confirmation = script.now
            script.write("newer", ifAt: 20, .succeeded(revision: 30))
            #expect(violated { $0.watch(from: 11, earlier) } == [])
            #expect(violated { $0.watch(from: 11, earlier, later) } == [.eventContent])

            // The write is still in flight at this time.
            script.confirmation = script.now - .milliseconds(500)
            #expect(violated { $0.watch(from: 11, earlier, later) } == [])
        }

        @Test func theStrictCheckExcusesNoWatch() {
            script.watch(from: 11, HistoryScript.event("new", 20, after: "old", hasPrevious: false))

            #expect(ModelCheck.violations(in: script.history).map(\.property) == [.eventContent])
        }

        @Test func theWitnessDecidesAnUnknownOutcome() {
            let late = HistoryScript.row("late", 30)
            script.write("late", ifAt: 20, .unknown)
            script.read(.list, [new])
            #expect(violatedSoFar == [])

            script.read(.list, header: 30, [late])
            #expect(violatedSoFar == [.rows])
            #expect(violated { $0.watch("", from: 21, HistoryScript.event("late", 30, after: "new")) } == [])
            #expect(violated { $0.history.witnessedRevision = nil } == [])
        }

        @Test func aKeyVanishesOnlyAfterItsTTL() {
            let expiry = HistoryScript.event(nil, 40, after: "leased")
            script.write("leased", ifAt: 20, .succeeded(revision: 30), ttl: 60)
            #expect(violated { $0.watch("", from: 31, expiry) } == [.leases])

            script.now += .seconds(60)
            #expect(violated { $0.watch("", from: 31, expiry) } == [])
        }

        @Test func aLostWriteIsShownWithTheRestartAndItsConsequence() throws {
            let restart = History.Remark(span: script.nextSpan(), request: "restart", response: "done")
            script.read(.list, header: 10, [old])

            let violation = try #require(ModelCheck.violations(in: script.history).first)
            let failure = violation.failure(seed: 7, restarts: [restart])
            #expect(failure.description.contains("an acknowledged write is lost"))
            #expect(
                failure.calls.map(\.request) == [
                    "[3.0000 s] client 0: update pods/a to 'new' (3 bytes) if its revision is 10", "[5.0000 s] restart",
                    "[7.0000 s] client 0: list of pods/*",
                ])
        }

        @Test(arguments: [
            "guaranteed-update", "list-is-what-the-watch-says", "progress-every-100-ms", "etcd-17247-no-duplicates",
            "etcd-17529-no-starvation",
        ])
        func releasedNamesSelectAProperty(name: String) throws {
            var selection = Selection()
            selection.filters = ["kubernetes/" + name]
            selection.isExact = true
            #expect(try selection.apply(to: ModelCases.all, level: .v34).map(\.name) == [name])
        }

        @Test func releasedDeviationsExcuseOnlyTheirProperty() throws {
            func excused(_ entry: String) throws -> [Property] {
                let deviations = try Deviations(yaml: "a: [{reason: known, \(entry)}]", file: "", server: "a")
                return ModelCases.all.filter { deviations.reason(for: $0, failure: "new words") != nil }
                    .compactMap(\.property)
            }

            #expect(try excused("case: kubernetes/count-of-later-page") == [.counts])
            #expect(try excused("case: kubernetes/guaranteed-update, failure: without a conflict") == [.conflicts])
            #expect(try excused("case: kubernetes/guaranteed-update, failure: after 180 updates") == [.compareAndSwap])
            #expect(try excused("case: kubernetes/guaranteed-update, failure: something else") == [])
        }
    }
}
