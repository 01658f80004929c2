import NIOCore

/// Limits the memory that the server holds for its clients to `ServerConfiguration.clientBytesMax`.
extension ServerLoop {
    /// The interval at which the memory is checked.
    private static let memoryTickTime = TimeAmount.milliseconds(500)
    /// The number of intervals for which a stream may hold memory while memory is tight.
    private static let patienceTicks: UInt32 = 2
    /// Below this size, the memory of a loop's clients is not checked.
    private static let watchedBytes = 4 << 20

    /// Records a change of the memory that a connection holds.
    @inline(__always)
    func noteHeld(_ change: Int) {
        if memory.note(change) { memoryChanged() }
    }

    private func memoryChanged() {
        if memory.isExhausted { return endSlowClientsSoon() }
        watchMemory()
    }

    /// Schedules the next check of the memory, as long as this loop's clients hold much.
    private func watchMemory() {
        let isWatched = memory.heldBytes > Self.watchedBytes || memory.isTight
        guard isWatched, memoryTimer == nil, !isEnded else { return }

        let loop = NIOLoopBound(self, eventLoop: eventLoop)
        memoryTimer = eventLoop.scheduleTask(in: Self.memoryTickTime) { loop.value.memoryTick() }
    }

    private func memoryTick() {
        memoryTimer = nil
        memory.grow()
        memory.publish()
        if memory.isTight { endSlowClients() }
        watchMemory()
    }

    /// Schedules `endSlowClients`. It must not run now, because the caller may be in the middle of a connection's work.
    private func endSlowClientsSoon() {
        guard !isReliefQueued, !isEnded else { return }
        isReliefQueued = true

        let loop = NIOLoopBound(self, eventLoop: eventLoop)
        eventLoop.execute {
            loop.value.isReliefQueued = false
            loop.value.memory.publish()
            if loop.value.memory.isExhausted { loop.value.endSlowClients() }
            loop.value.watchMemory()
        }
    }

    /// Returns the holders of the connections that have at least half of the average memory. If one client's idle
    /// streams fill the memory, the calls of light connections are the only holders, and ending them would free almost
    /// nothing.
    private func holdersOfHeavyConnections() -> [MemoryHolder] {
        let fairBytes: Int = memory.heldBytes / max(1, handlers.count) / 2
        return handlers.values.flatMap { handler -> [MemoryHolder] in
            var holders: [MemoryHolder] = []
            handler.addHolders(to: &holders)
            let bytes: Int = max(holders.reduce(0) { $0 + $1.bytes }, handler.http2?.reportedBytes ?? 0)
            return bytes >= fairBytes ? holders : []
        }
    }

    /// Ends streams and connections of this loop, the slowest first, until the total is well below the limit.
    private func endSlowClients() {
        for handler in handlers.values { handler.http2?.dropIdleMemory() }
        memory.publish()

        let holders: [MemoryHolder] = holdersOfHeavyConnections()
        let youngest = memory.isExhausted ? memory.age : memory.age &- min(memory.age, Self.patienceTicks)
        let chosen = MemoryHolder.choose(from: holders, bytes: memory.excessBytes, youngest: youngest)
        guard !chosen.isEmpty else { return }

        let status = RPCStatus(
            .unavailable,
            "etcdserver: out of memory for clients: this stream was not read, or not finished, for too long")
        for holder in chosen {
            switch holder.kind {
            case .call(let call): call.cut(status)
            case .connection(let handler): handler.abandon()
            }
        }

        counters.endedForMemory += UInt64(chosen.count)
        configuration.onMemoryRelief?(chosen.count, chosen.reduce(0) { $0 + $1.bytes })
        memory.publish()
    }
}
