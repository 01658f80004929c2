import MartletLeasing
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWire
import Synchronization

/// The requests of clients and their responses.
extension Simulation {
    /// Handles a client's timer. The client gives up its pending request if it has one, and otherwise sends the next
    /// request.
    func wakeClient(_ index: Int, _ request: Int) throws(Violation) {
        guard clients[index].request == request else { return }

        if let id = clients[index].pending {
            if let asked = waiting[id] {
                try responses.gaveUp(
                    id, member: UInt64(asked.member) + 1, asked: asked.sentAt, now: now,
                    healthySince: isHealthy && isMember(machines[asked.member]) ? healedAt : nil)
            }
            trace.note(.abandon, time: now, UInt64(index), id)
            abandon(id)
            return
        }

        guard phase == .safety || phase == .majority || phase == .stall else { return }
        let period = 2 * Duration.second
        let isLull = options.hasLulls && phase == .safety && now / period % 2 == 1
        if isLull { return scheduleNextRequest(index, after: period) }

        try sendNextRequest(index)
    }

    /// True after all faults have ended. A run with damage never counts as healthy: a member with a wrong state sends
    /// no snapshots, and others may wait for one.
    var isHealthy: Bool { healedAt != nil && !options.hasDamage }

    /// Ends the client's current request. The next one follows after a pause.
    func scheduleNextRequest(_ index: Int, after pause: UInt64? = nil) {
        clients[index].pending = nil
        clients[index].request += 1
        let pause = pause ?? time(10_000..<options.thinkNanosecondsMax)
        queue.add(.client(index, request: clients[index].request), at: now + pause)
    }

    /// Chooses a member and a request for the client, and sends the request.
    private func sendNextRequest(_ index: Int) throws(Violation) {
        let isStuck = phase != .safety && !isMember(machines[clients[index].member])
        let reconnects =
            clients[index].random.chance(oneIn: 5) || isStuck || !machines[clients[index].member].acceptsClients
        if reconnects {
            clients[index].member = clients[index].random.next(in: 0..<machines.count)
        }
        if clients[index].revoked != nil, let leader = machines.first(where: { $0.driver?.isPrimary == true }) {
            clients[index].member = leader.index
        }

        let machine = machines[clients[index].member]
        guard machine.acceptsClients else { return scheduleNextRequest(index, after: time(5_000_000..<100_000_000)) }

        let id = nextRequestID + 1
        let change = options.changesUsers ? clients[index].planAccess(history.access) : nil
        let plan = change ?? clients[index].plan(options, nextID: id)
        let kind: Waiting.Kind
        switch plan {
        case .serializable(let range, let at): return try readLocally(index, machine, range, at)
        case .write(let request, let key): kind = .write(request, key: key)
        case .read(let range, let at, let key): kind = .read(range, at: at, key: key)
        case .keepAlive(let lease) where id % 6 == 0: kind = .leaseList(lease)
        case .keepAlive(let lease):
            kind = id % 3 == 0 ? .timeToLive(lease) : .keepAlive(lease)
        }

        nextRequestID = id
        clients[index].pending = id
        trace.note(.invoke, time: now, member: machine.index, UInt64(index), id)

        // Some clients wait longer than the member's own time limit.
        let timeout = time(2_000_000_000..<16_000_000_000)
        queue.add(
            .client(index, request: clients[index].request), at: now + (isHealthy ? ResponseChecker.limit : timeout))

        linearizability.invoke(id)
        waiting[id] = Waiting(
            client: index, kind: kind, member: machine.index, sentAt: now, jumped: leases.jumpedNanoseconds,
            floor: linearizability.floorIndex)
        try arrive(id, at: machine)
    }

    // MARK: Responses

    /// Gives a client the result of its write.
    func respond(_ id: UInt64, _ outcome: ApplyOutcome, at machine: Machine) throws(Violation) {
        guard let asked = waiting[id], case .write(let request, let key) = asked.kind else { return }
        waiting[id] = nil

        guard let response = Response(outcome, to: request) else {
            throw Violation("answers", "the response to \(request) cannot be decoded")
        }
        try linearizability.complete(id, response, in: history)

        let index = history.index(ofRequest: id) ?? .zero
        durability.acknowledged(index)
        counters.acknowledged += 1
        countAccess(request, by: clients[asked.client].user, response)
        trace.note(.acknowledge, time: now, member: machine.index, UInt64(asked.client), id, index.rawValue)

        if case .grant(let lease, _) = request, case .lease(_, let ttl) = response.result {
            leases.renewed(lease, asked: asked.sentAt, jumped: asked.jumped, ttlSeconds: ttl)
        }

        if let healedAt, asked.sentAt >= healedAt { hasProgressed = true }
        clients[asked.client].learn(response, of: request, key: key)
        if case .revoke(let lease) = request, response.result == .done {
            leases.revocationAcknowledged(lease, now: now)
            clients[asked.client].revoked = lease
            return scheduleNextRequest(asked.client, after: time(1000..<200_000))
        }
        scheduleNextRequest(asked.client)
    }

    /// Gives a client an error. Some errors promise that the request has no effect, now or later.
    func fail(_ id: UInt64, _ error: RequestError) throws(Violation) {
        guard let asked = waiting[id] else { return }
        guard ResponseChecker.isFinal(error) else { return abandon(id) }

        try history.refuse(id)
        waiting[id] = nil
        linearizability.abandon(id)
        counters.refused += 1
        trace.note(.refuse, time: now, member: asked.member, UInt64(asked.client), id)
        scheduleNextRequest(asked.client)
    }

    /// Ends a request without a response. The request may still take effect at any time.
    private func abandon(_ id: UInt64) {
        guard let asked = waiting.removeValue(forKey: id) else { return }
        linearizability.abandon(id)
        counters.abandoned += 1
        // Like a real client's balancer, the client connects to another member.
        clients[asked.client].member = clients[asked.client].random.next(in: 0..<machines.count)
        scheduleNextRequest(asked.client)
    }

    /// Breaks the connections of all clients that wait for this member.
    func abandonRequests(at machine: Machine) {
        for client in clients {
            guard let id = client.pending, let asked = waiting[id], asked.member == machine.index else { continue }
            abandon(id)
        }
        if pendingChange?.member == machine.index { pendingChange = nil }
    }

    // MARK: Reads

    private enum ReadOutcome {
        case rows([Record], revision: Int64)
        case compacted
        case future
        /// The store found a damaged record, which ends the process.
        case broken(StoreError)
    }

    /// Checks that no alarm CORRUPT names the member that responds, as far as the member knows.
    func checkServing(_ machine: Machine) throws(Violation) {
        guard let state = machine.driver?.core.stateMachine.published.withLock({ $0 }) else { return }
        try consistency.served(machine.id, isNamed: state.isCorrupt(machine.id))
    }

    /// Serves a linearizable read whose read index is applied, and checks the result.
    func respondToRead(_ context: UInt64, at machine: Machine, _ driver: MemberDriver) throws(Violation) {
        guard let asked = waiting.removeValue(forKey: context) else { return }

        // The alarm may have taken effect while the read waited.
        if !driver.isCorrupt { try checkServing(machine) }
        if driver.isCorrupt || machine.wrongSince != nil {
            linearizability.abandon(context)
            return scheduleNextRequest(asked.client)
        }

        counters.reads += 1
        switch asked.kind {
        case .write, .keepAlive, .timeToLive, .leaseList:
            throw Violation("answers", "request \(context) gets the response to a read")
        case .read(let range, let at, let key):
            guard try permitsRead(range, by: clients[asked.client].user, floor: asked.floor, driver) else {
                linearizability.abandon(context)
                break
            }
            switch try read(range, at, driver) {
            case .rows(let rows, let revision):
                trace.note(
                    .read, time: now, member: machine.index, UInt64(asked.client), context, UInt64(revision))
                try linearizability.completeRead(
                    context, range, at: at, rows: rows, revision: revision, in: history)
                clients[asked.client].learn(rows, of: range, at: at, revision: revision, key: key)
            case .compacted:
                try linearizability.refuseRead(context, at: at, isCompacted: true, in: history)
                clients[asked.client].pinned = nil
            case .future: try linearizability.refuseRead(context, at: at, isCompacted: false, in: history)
            case .broken(let error):
                linearizability.abandon(context)
                try stop(machine, .store(error))
            }
        }

        scheduleNextRequest(asked.client)
    }

    /// Gives a client the result of a keep-alive: the time to live of the lease, or an error.
    func respondToKeepAlive(_ id: UInt64, _ result: Result<Bytes, RequestError>) throws(Violation) {
        guard let asked = waiting[id], case .keepAlive(let lease) = asked.kind else { return }
        guard case .success(let bytes) = result, let ttl = LeaderRequest.unpack(bytes)?.first else {
            if case .failure(let error) = result { try fail(id, error) }
            return
        }

        waiting[id] = nil
        linearizability.abandon(id)

        if ttl > 0 {
            counters.keepAlives += 1
            trace.note(.keepAlive, time: now, member: asked.member, UInt64(lease), UInt64(ttl))
            try leases.checkAlive(lease, asked: asked.sentAt)
            leases.renewed(lease, asked: asked.sentAt, jumped: asked.jumped, ttlSeconds: ttl)
        } else if ttl == 0 {
            clients[asked.client].leases.removeAll { $0 == lease }
        }

        scheduleNextRequest(asked.client)
    }

    /// Gives a client the remaining time of a lease whose grant it has seen, or the list of all leases.
    func respondToLeaseQuery(_ id: UInt64, _ result: Result<Bytes, RequestError>) throws(Violation) {
        guard let asked = waiting[id] else { return }

        let response: Bytes
        do { response = try result.get() } catch { return try fail(id, error) }
        waiting[id] = nil
        linearizability.abandon(id)

        switch asked.kind {
        case .timeToLive(let lease):
            counters.leaseQuestions += 1
            let unknown = LeaseTimeToLiveResponse(
                header: Self.leaseHeader, id: lease, timeToLiveSeconds: -1, grantedSeconds: 0, keys: [])
            try check(lease, isAlive: response != unknown.encoded(), asked)
        case .leaseList(let lease):
            counters.leaseLists += 1
            // The rows follow the header.
            let start = LeaseLeasesResponse(header: Self.leaseHeader).encodedSize
            let listOfOne = LeaseLeasesResponse(header: Self.leaseHeader, leases: [LeaseStatus(id: lease)]).encoded()
            let row = listOfOne.array[start...]
            try check(lease, isAlive: response.array[start...].firstRange(of: row) != nil, asked)
        default: throw Violation("answers", "request \(id) gets the response to a lease request")
        }

        scheduleNextRequest(asked.client)
    }

    private func check(_ lease: Int64, isAlive: Bool, _ asked: Waiting) throws(Violation) {
        if isAlive {
            try leases.checkAlive(lease, asked: asked.sentAt)
        } else if history.model.leases[lease] != nil {
            throw Violation("leases", "lease \(lease) is unknown after its grant was acknowledged")
        }
    }

    /// Serves a serializable read from the member's own state, and checks the result.
    private func readLocally(_ index: Int, _ machine: Machine, _ range: KeyRange, _ at: Int64) throws(Violation) {
        guard machine.status == .running, let driver = machine.driver,
            refusal(of: .range, isSerializable: true, driver) == nil
        else { return scheduleNextRequest(index) }

        try checkServing(machine)
        if machine.wrongSince != nil { return scheduleNextRequest(index) }
        guard try permitsRead(range, by: clients[index].user, floor: .zero, driver) else {
            return scheduleNextRequest(index)
        }

        switch try read(range, at, driver) {
        case .rows(let rows, let revision):
            counters.reads += 1
            try LinearizabilityChecker.check(range, at: at, rows: rows, revision: revision, in: history)
        case .compacted:
            guard at < history.model.compactRevision else {
                throw Violation("linearizability", "a read at \(at) is refused without a compaction")
            }
        case .future:
            guard at > driver.core.store.currentRevision else {
                throw Violation("linearizability", "a read at \(at) is refused as a future revision")
            }
        case .broken(let error): try stop(machine, .store(error))
        }

        scheduleNextRequest(index)
    }

    private func read(_ range: KeyRange, _ at: Int64, _ driver: MemberDriver) throws(Violation) -> ReadOutcome {
        let store = driver.core.store
        do throws(StoreError) {
            let reader = try store.makeReader()
            var revision: Int64 = 0
            let bytes = try RangeQuery.with(key: range.key, end: range.end) { (query) throws(StoreError) -> Bytes in
                query.revision = at
                var plan = try reader.plan(query)
                revision = plan.headerRevision
                return try Bytes(count: plan.rowBytes) { (buffer) throws(StoreError) in try plan.writeAll(into: buffer)
                }
            }
            return .rows(try Self.records(in: bytes), revision: revision)
        } catch {
            switch error {
            case .compacted: return .compacted
            case .futureRevision: return .future
            case .corrupted: return .broken(error)
            default: throw Violation("store", "a read fails: \(error)")
            }
        }
    }

    /// Decodes rows, which are encoded as field 2 of a range response.
    static func records(in rows: Bytes) throws(StoreError) -> [Record] {
        let records = rows.withUnsafeBytes { bytes -> [Record]? in
            (try? RangeResponseView(decoding: bytes))?.keyValues.map { Record($0) }
        }
        guard let records else { throw .corrupted(revision: nil, detail: "the rows of a response cannot be read") }
        return records
    }
}

extension Simulation {
    /// Checks that a member has the same keys, peer URLs and leases as the model.
    func checkContents(_ machine: Machine) throws(Violation) {
        guard let driver = machine.driver else { return }

        let all = KeyRange(key: "/", end: "0")
        for at in Set([0, max(1, history.model.compactRevision)]).sorted() {
            let outcome = try read(all, at, driver)
            // The member refuses to serve the damaged record, and will stop when it checks that record.
            if case .broken = outcome, machine.hasCorruptValue { return }
            guard case .rows(let rows, let revision) = outcome else {
                throw Violation("contents", "member \(machine.id.rawValue) refuses to read at \(at)")
            }
            guard rows == history.model.records(all, at: at > 0 ? at : revision) else {
                throw Violation("contents", "member \(machine.id.rawValue) has wrong keys at revision \(at)")
            }
        }

        let members = driver.core.stateMachine.published.withLock { $0.members }
        guard members.map(\.peerURLs) == finalMembers.map(\.peerURLs) else {
            throw Violation("contents", "member \(machine.id.rawValue) has the wrong members \(members)")
        }

        driver.core.lessor.checkInvariants()
        let leases = driver.core.lessor.records().map(\.id.rawValue)
        guard leases == history.model.leases.keys.sorted() else {
            throw Violation("contents", "member \(machine.id.rawValue) has the wrong leases \(leases)")
        }
    }
}
