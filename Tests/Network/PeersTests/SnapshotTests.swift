import Foundation
import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletPrimitives
import MartletRaftCore
import MartletSnapshots
import MartletSystemIO
import MartletTestSupport
import MartletTransport
import NIOConcurrencyHelpers
import NIOCore
import Testing

@testable import MartletPeers

/// Snapshot transfers between two members, over links that are slow or break.
@Suite(.timeLimit(.minutes(5)), .serialized) struct SnapshotTests {
    /// Two members. The first one sends to the second one through a proxy.
    struct Pair {
        let a: TestMember
        let b: TestMember
        let proxy: Proxy
        let sinks: TestSinks

        init(configure: (inout PeerConfiguration) -> Void = { _ in }) async throws {
            a = try await TestMember(1, configure: configure)
            b = try await TestMember(2, configure: configure)
            proxy = try await Proxy.start(to: b.port)
            sinks = try TestSinks()

            a.network.setMembers([(b.id, ["http://127.0.0.1:\(proxy.port)"])])
            b.knows((a, a.url))
            b.receives(into: sinks)
        }

        func finished() -> SnapshotStatus? { sinks.state.withLockedValue { $0.finished.last } }

        func stop() async {
            await a.network.stop()
            await b.network.stop()
            await proxy.stop()
        }
    }

    @Test func anImageArrives() async throws {
        let pair = try await Pair()
        let image = try Image.kubernetes(objects: 2000, seed: 1)
        pair.a.sends(image)

        pair.a.network.send([pair.a.snapshotRequest(to: pair.b)])
        #expect(try await eventually { !pair.a.results.isEmpty })
        #expect(pair.a.results == [true])

        let status = try #require(pair.finished())
        let totals = try Image.totals(image.backend)
        #expect(try pair.sinks.totals() == totals)
        #expect(status.totals.contentChecksum == totals.contentChecksum)

        let message = try #require(pair.sinks.state.withLockedValue { $0.messages.first })
        #expect(message.snapshot?.index == LogIndex(2000))
        #expect(message.to == pair.b.id)
        #expect(message.from == pair.a.id)
        #expect(message.type == .snapshot)
        #expect(message.term == Term(3))

        let sent = pair.a.status(pair.b)
        let received = pair.b.status(pair.a)
        #expect(sent?.snapshotsSent == 1)
        #expect(sent?.snapshotBytesConsumed == nil)
        #expect(sent?.snapshotsSendFailed == 0)
        #expect(received?.snapshotsReceived == 1)
        #expect(received?.bytesReceived ?? 0 >= status.streamBytes)

        // Only the file itself is left.
        let names = try FileManager.default.contentsOfDirectory(atPath: pair.sinks.directory.path).sorted()
        #expect(names.filter { $0 != "incoming.mdb-lock" } == ["incoming.mdb"])
        await pair.stop()
    }

    /// The link accepts no data until all frames are made, so all frames except the first ones are compressed.
    @Test func aSlowLinkGetsCompressedFrames() async throws {
        let pair = try await Pair { $0.limits.snapshotWindowBytes = 2 << 20 }
        let image = try Image.kubernetes(objects: 2500, seed: 13)
        let frames = try image.frameCount()
        pair.a.sends(image)

        pair.proxy.stall()
        pair.a.network.send([pair.a.snapshotRequest(to: pair.b)])
        #expect(
            try await eventually {
                let status = pair.a.status(pair.b)
                return (status?.snapshotChunksStored ?? 0) + (status?.snapshotChunksCompressed ?? 0) == UInt64(frames)
            })
        #expect(pair.a.results.isEmpty)

        pair.proxy.goOn()
        #expect(try await eventually { pair.a.results == [true] })

        let status = try #require(pair.finished())
        let ratio = Double(status.totals.contentBytes) / Double(status.streamBytes)
        print("snapshot of 2500 pods: \(status.totals.contentBytes) B in \(status.streamBytes) B, ratio \(ratio)")
        #expect(ratio >= 3)
        #expect(try pair.sinks.totals() == Image.totals(image.backend))

        let sent = try #require(pair.a.status(pair.b))
        // Only the frames up to the high-water mark are uncompressed.
        #expect(
            (1...4).contains(sent.snapshotChunksStored),
            "\(sent.snapshotChunksStored) stored, \(sent.snapshotChunksCompressed) compressed")
        #expect(
            sent.snapshotChunksCompressed > 10,
            "\(sent.snapshotChunksStored) stored, \(sent.snapshotChunksCompressed) compressed")
        await pair.stop()
    }

    /// The link is so fast that compression would slow it down.
    @Test func aFastLinkGetsStoredFrames() async throws {
        let pair = try await Pair { $0.limits.snapshotWindowBytes = 1 << 30 }
        let image = try Image.kubernetes(objects: 2000, seed: 14)
        pair.a.sends(image)

        pair.a.network.send([pair.a.snapshotRequest(to: pair.b)])
        #expect(try await eventually { pair.a.results == [true] })

        let status = try #require(pair.finished())
        #expect(status.streamBytes > status.totals.contentBytes)
        #expect(try pair.sinks.totals() == Image.totals(image.backend))
        let sent = try #require(pair.a.status(pair.b))
        #expect(sent.snapshotChunksCompressed == 0)
        #expect(sent.snapshotChunksStored > 10)
        await pair.stop()
    }

    @Test(arguments: [true, false]) func aBrokenConnectionIsResumed(compressing: Bool) async throws {
        let pair = try await Pair { $0.limits.snapshotWindowBytes = 1 << 20 }
        let image = try Image.kubernetes(objects: 5000, seed: 2)
        pair.a.sends(image, compressing: compressing)
        pair.proxy.cut(everyBytes: compressing ? 300_000 : 1_200_000, times: 3)

        pair.a.network.send([pair.a.snapshotRequest(to: pair.b)])
        #expect(try await eventually { !pair.a.results.isEmpty })

        #expect(pair.a.results == [true])
        #expect(pair.proxy.cuts == 3)
        #expect(try pair.sinks.totals() == Image.totals(image.backend))
        let state = pair.sinks.state.withLockedValue { $0 }
        #expect(state.begun == 1)
        #expect(state.finished.count == 1)
        #expect(state.aborted == 0)
        await pair.stop()
    }

    @Test func theOutcomeIsHeardAfterACut() async throws {
        let pair = try await Pair()
        let image = try Image.kubernetes(objects: 50, seed: 3)
        pair.a.sends(image)
        let proxy = pair.proxy
        pair.sinks.state.withLockedValue { $0.beforeFinish = { proxy.cut() } }

        pair.a.network.send([pair.a.snapshotRequest(to: pair.b)])
        #expect(try await eventually { pair.a.results == [true] })

        let state = pair.sinks.state.withLockedValue { $0 }
        #expect(state.begun == 1)
        #expect(state.finished.count == 1)
        #expect(state.aborted == 0)
        await pair.stop()
    }

    /// A member that needs no snapshot says so. That is not an error, and no data is received.
    @Test func anImageThatIsNotNeededIsNotSent() async throws {
        let pair = try await Pair { $0.limits.snapshotWindowBytes = 1 << 20 }
        pair.b.recorder[\.needsSnapshots] = false

        for (number, bytes) in [100_000, 6_000_000].enumerated() {
            pair.a.sends(try Image.noise(bytes: bytes, seed: 13), compressing: false)
            pair.a.network.send([pair.a.snapshotRequest(to: pair.b)])
            #expect(try await eventually { pair.a.results.count == number + 1 })
        }

        #expect(pair.a.results == [true, true])
        #expect(pair.sinks.state.withLockedValue { $0.begun } == 0)
        #expect(pair.b.recorder[\.needless].map(\.snapshot?.index) == [LogIndex(1), LogIndex(60)])
        #expect(pair.a.status(pair.b)?.snapshotsSendFailed == 0)
        #expect(pair.a.log.lines("failed to send database snapshot").isEmpty)
        await pair.stop()
    }

    /// The receiver has the whole snapshot, but the sender missed the acknowledgement. The receiver has since forgotten
    /// the stream, as it would after a restart.
    @Test func theOutcomeIsHeardAfterARestart() async throws {
        let pair = try await Pair { $0.limits.snapshotKeepTime = .milliseconds(1) }
        pair.a.sends(try Image.kubernetes(objects: 50, seed: 3))

        let proxy = pair.proxy
        let recorder = pair.b.recorder
        let sinks = pair.sinks
        sinks.state.withLockedValue { state in
            state.beforeFinish = {
                recorder[\.needsSnapshots] = false
                proxy.refuse(true)
                proxy.cut()
            }
        }

        pair.a.network.send([pair.a.snapshotRequest(to: pair.b)])
        #expect(try await eventually { sinks.state.withLockedValue { $0.finished.count } == 1 })

        // This is enough time for the receiver to forget the session. If it still knows the session, the result is the
        // same.
        try await Task.sleep(nanoseconds: 100_000_000)
        proxy.refuse(false)
        #expect(try await eventually { !pair.a.results.isEmpty })

        #expect(pair.a.results == [true])
        #expect(sinks.state.withLockedValue { $0.begun } == 1)
        await pair.stop()
    }

    @Test(arguments: [1, 2, 5], [true, false])
    func aChangedByteIsRefused(chunk: Int, compressing: Bool) async throws {
        let pair = try await Pair()
        let image = try Image.kubernetes(objects: 1000, seed: 4)
        pair.a.sends(image, compressing: compressing) { number, bytes in
            guard number == chunk else { return bytes }
            var changed = bytes.array
            changed[changed.count / 2] ^= 1
            return Bytes(changed)
        }

        pair.a.network.send([pair.a.snapshotRequest(to: pair.b)])
        #expect(try await eventually { pair.a.results == [false] })

        // The sender gets the error after the receiver has removed all data.
        #expect(pair.finished() == nil)
        #expect(pair.sinks.state.withLockedValue { $0.aborted } == 1)
        #expect(!FileManager.default.fileExists(atPath: pair.sinks.path))
        #expect(pair.b.log.lines("failed to save incoming database snapshot", "peer=1", "damaged").count == 1)
        #expect(pair.a.log.lines("failed to send database snapshot", "peer=2", "damaged").count == 1)
        #expect(pair.a.status(pair.b)?.snapshotsSendFailed == 1)
        #expect(pair.b.status(pair.a)?.snapshotsReceiveFailed == 1)
        await pair.stop()
    }

    @Test func twoAtOnce() async throws {
        let offers = NIOLockedValueBox<[MemberID]>([])
        let pair = try await Pair { configuration in
            configuration.limits.snapshotWindowBytes = 1 << 20
            let decode = configuration.decode
            configuration.decode = { bytes in
                let message = try decode(bytes)
                if message.type == .snapshot { offers.withLockedValue { $0.append(message.from) } }
                return message
            }
        }

        let c = try await TestMember(3)
        c.knows((pair.b, pair.b.url))
        // The snapshot is larger than the window, so the first transfer cannot have ended when the second one begins.
        let image = try Image.noise(bytes: 5_000_000, seed: 5)
        pair.a.sends(image, level: 0)
        c.sends(image)

        let mayGoOn = NIOLockedValueBox(false)
        pair.sinks.state.withLockedValue { state in
            state.beforeAppend = { _ in while !mayGoOn.withLockedValue({ $0 }) { usleep(1000) } }
        }

        pair.a.network.send([pair.a.snapshotRequest(to: pair.b)])
        #expect(try await eventually { pair.sinks.state.withLockedValue { $0.begun } == 1 })

        // The sender itself refuses a second transfer to the same member.
        pair.a.network.send([pair.a.snapshotRequest(to: pair.b)])
        #expect(try await eventually { pair.a.results == [false] })

        c.network.send([c.snapshotRequest(to: pair.b)])
        // After one round of the event loops, the second offer is queued behind the data of the first transfer.
        #expect(try await eventually { offers.withLockedValue { $0 } == [pair.a.id, c.id] })
        try await eventLoopsCameRound()
        mayGoOn.withLockedValue { $0 = true }
        #expect(try await eventually { c.results == [false] && pair.a.results == [false, true] })
        #expect(c.log.lines("failed to send database snapshot", "busy: a snapshot from 1 is being received").count == 1)

        c.network.send([c.snapshotRequest(to: pair.b)])
        #expect(try await eventually { c.results == [false, true] })
        #expect(pair.sinks.state.withLockedValue { $0.begun } == 2)

        await pair.stop()
        await c.network.stop()
    }

    @Test func aNewLeaderIsNotKeptWaiting() async throws {
        let pair = try await Pair()
        let c = try await TestMember(3)
        c.knows((pair.b, pair.b.url))
        let image = try Image.noise(bytes: 3_000_000, seed: 6)

        // The snapshot of the old leader never ends.
        let isStuck = NIOLockedValueBox(true)
        pair.a.sends(image, level: 0) { number, bytes in
            while number == 5, isStuck.withLockedValue({ $0 }) { usleep(1000) }
            return bytes
        }
        c.sends(image)

        pair.a.network.send([pair.a.snapshotRequest(to: pair.b)])
        #expect(try await eventually { pair.a.status(pair.b)?.snapshotBytesConsumed ?? 0 > 0 })

        c.network.send([c.snapshotRequest(to: pair.b, term: 4)])
        #expect(try await eventually { c.results == [true] })
        #expect(try await eventually { pair.a.results == [false] })
        isStuck.withLockedValue { $0 = false }

        let state = pair.sinks.state.withLockedValue { $0 }
        #expect(state.begun == 2)
        #expect(state.aborted == 1)
        #expect(state.finished.count == 1)
        await pair.stop()
        await c.network.stop()
    }

    @Test func givingUp() async throws {
        let pair = try await Pair { configuration in
            configuration.limits.snapshotResumeTime = .milliseconds(300)
            configuration.limits.snapshotKeepTime = .milliseconds(300)
            configuration.limits.snapshotWindowBytes = 1 << 20
        }
        let image = try Image.noise(bytes: 6_000_000, seed: 7)
        pair.a.sends(image, level: 0)

        let proxy = pair.proxy
        pair.sinks.state.withLockedValue { state in
            state.beforeAppend = { bytes in
                guard bytes > 1_000_000 else { return }
                proxy.refuse(true)
                proxy.cut()
            }
        }

        pair.a.network.send([pair.a.snapshotRequest(to: pair.b)])
        #expect(try await eventually { pair.a.results == [false] })
        #expect(try await eventually { pair.sinks.state.withLockedValue { $0.aborted } == 1 })
        #expect(!FileManager.default.fileExists(atPath: pair.sinks.path))

        // The next snapshot is accepted.
        pair.sinks.state.withLockedValue { $0.beforeAppend = nil }
        proxy.refuse(false)
        #expect(try await eventually { pair.a.isConnected(to: pair.b) })
        pair.a.network.send([pair.a.snapshotRequest(to: pair.b)])
        #expect(try await eventually { pair.a.results == [false, true] })
        await pair.stop()
    }

    @Test func everyRequestIsAnsweredOnce() async throws {
        struct Refused: Error {}
        let pair = try await Pair()
        let image = try Image.noise(bytes: 3_000_000, seed: 8)
        let request = pair.a.snapshotRequest(to: pair.b)
        let failures = { (reason: String) in pair.a.log.lines("failed to send database snapshot", reason).count }

        // There is no snapshot to send.
        pair.a.network.send([request])
        #expect(try await eventually { pair.a.results.count == 1 })
        #expect(failures("opening an image") == 1)

        // The snapshot cannot be read to its end.
        pair.a.sends(image) { number, bytes in
            if number == 3 { throw Refused() }
            return bytes
        }
        pair.a.network.send([request])
        #expect(try await eventually { pair.a.results.count == 2 })
        #expect(failures("reading the image") == 1)

        // The receiver refuses the snapshot, at its beginning and at its end. The second request has a later term,
        // because the receiver may not know yet that the first transfer has ended.
        pair.a.sends(image)
        pair.b.recorder[\.beginSnapshot] = { _, _ in throw Refused() }
        pair.a.network.send([pair.a.snapshotRequest(to: pair.b, term: 4)])
        #expect(try await eventually { pair.a.results.count == 3 })
        #expect(failures("the snapshot was refused: Refused()") == 1)

        pair.b.receives(into: pair.sinks)
        pair.sinks.state.withLockedValue { $0.beforeFinish = { throw Refused() } }
        pair.a.network.send([request])
        #expect(try await eventually { pair.a.results.count == 4 })
        #expect(failures("reason=Refused()") == 1)

        // One member is unknown, and another one is removed during the transfer.
        var unknown = request
        unknown.to = MemberID(99)
        pair.a.network.send([unknown])
        #expect(try await eventually { pair.a.results.count == 5 })

        let nobody = try ReservedPort()
        pair.a.network.setMembers([(MemberID(9), [nobody.url])])
        unknown.to = MemberID(9)
        pair.a.network.send([unknown])
        #expect(try await eventually { pair.a.network.statuses().first?.snapshotBytesConsumed != nil })
        pair.a.network.setMembers([])
        #expect(try await eventually { pair.a.results.count == 6 })

        // The network is stopped during the transfer.
        pair.a.network.setMembers([(MemberID(9), [nobody.url])])
        pair.a.network.send([unknown])
        await pair.stop()
        #expect(pair.a.results == Array(repeating: false, count: 7))

        pair.a.network.send([unknown])
        try await eventLoopsCameRound()
        #expect(pair.a.results.count == 7)
    }

    @Test func aReceiverThatStops() async throws {
        let pair = try await Pair { $0.limits.snapshotResumeTime = .milliseconds(300) }
        let image = try Image.noise(bytes: 20_000_000, seed: 9)
        pair.a.sends(image, level: 0)
        let gate = pair.sinks.stick(afterBytes: 1_000_000)

        pair.a.network.send([pair.a.snapshotRequest(to: pair.b)])
        #expect(try await eventually { gate.bytes != nil })

        let receiver = pair.b.network
        let stopped = Task { await receiver.stop() }
        // The sender does not wait for the receiver's slow disk.
        #expect(try await eventually { pair.a.results == [false] })
        #expect(pair.sinks.state.withLockedValue { $0.aborted } == 0)

        gate.open()
        await stopped.value
        #expect(pair.sinks.state.withLockedValue { $0.aborted } == 1)
        #expect(pair.finished() == nil)
        await pair.a.network.stop()
        await pair.proxy.stop()
    }
}
