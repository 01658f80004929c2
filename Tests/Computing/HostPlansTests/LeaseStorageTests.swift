import Testing

@testable import MartletHostPlans

@Suite("setup --leases") struct LeaseStorageTests {
    private func setup(_ leases: String?, on host: HostFacts) throws -> HostPlan {
        var request = SetupRequest()
        request.leases = leases
        return try .setup(request, on: host)
    }

    private func expect(_ storage: LeaseStorage, on host: ModelHost) {
        let isInMemory = storage == .memory
        #expect((host.found.files[.k3sVolatile] != nil) == isInMemory)
        #expect(host.found.running.contains(.volatileStore) == isInMemory)
        #expect(host.found.store?.contents?.hasVolatileMark == isInMemory)
    }

    @Test(arguments: [ModelHost.bare, .onSQLite, .onEtcd, .single]) func choiceIsRemembered(start: ModelHost) {
        var host = start
        for storage in LeaseStorage.allCases {
            host = host.after { try setup(storage.rawValue, on: $0) }
            expect(storage, on: host)

            host = host.after { try setup(nil, on: $0) }
            expect(storage, on: host)
        }
    }

    @Test func plainSetupFinishesAnInterruptedChange() throws {
        var start = ModelHost.single
        for storage in LeaseStorage.allCases {
            let steps = try setup(storage.rawValue, on: start.found).steps
            let marker = try #require(steps.firstIndex { if case .mark = $0 { true } else { false } })

            for last in marker..<steps.count {
                var host = start
                try host.run(Array(steps[...last]))
                expect(storage, on: host.after { try setup(nil, on: $0) })
            }
            try start.run(steps)
        }
    }

    @Test func storeThatWasTurnedOffByHandStaysOff() throws {
        var host = ModelHost.single
        try host.run([.remove(.k3sVolatile), .disable(.volatileStore), .delete(key: HostKey.volatileMark)])

        host = host.after { try setup(nil, on: $0) }

        expect(.disk, on: host)
        #expect(host.found.record?.leases == .disk)
    }

    @Test(arguments: [Step.remove(.k3sVolatile), .disable(.volatileStore)]) func accidentIsNoChoice(step: Step) throws {
        var host = ModelHost.single
        try host.run([step])

        expect(.memory, on: host.after { try setup(nil, on: $0) })
    }

    @Test func restoreBringsTheChoiceToANewMachine() {
        var record = ServerRecord()
        record.leases = .disk
        let restore = Situation("", .bare, .restore { [text = record.text] in $0.server = ServerRecord(text: text) })

        expect(.disk, on: restore.host.after { try restore.plan(on: $0) })
    }

    @Test(arguments: [ModelHost.bare, .onSQLite]) func planNamesThePriceOfMemory(host: ModelHost) throws {
        let line = try setup(nil, on: host.found).summary.first { $0.topic == "Leases" }

        #expect(line?.text.contains("only a chart creates") == true)
    }

    @Test func impossibleChoicesAreRefused() {
        let member = ModelHost.member(beside: [ModelHost.partner])

        #expect(throws: PlanRefusal.self) { try setup("memory", on: member.found) }
        #expect(throws: PlanRefusal.self) { try setup("ram", on: ModelHost.single.found) }
    }
}
