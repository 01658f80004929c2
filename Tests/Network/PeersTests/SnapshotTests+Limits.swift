import Foundation
import MartletPrimitives
import MartletRaftCore
import MartletSnapshots
import NIOConcurrencyHelpers
import NIOCore
import Testing

@testable import MartletPeers

/// A transfer delays no heartbeat, and stays within its limits of bandwidth and memory.
extension SnapshotTests {
    /// The receiver accepts no more data of a snapshot whose window is full. Heartbeats still arrive.
    @Test func aSlowReceiverDelaysNoHeartbeat() async throws {
        let pair = try await Pair()
        let image = try Image.noise(bytes: 20_000_000, seed: 10)
        pair.a.sends(image, level: 0)
        let gate = pair.sinks.stick(afterBytes: 500_000)

        pair.a.network.send([pair.a.snapshotRequest(to: pair.b)])
        let window = UInt64(pair.a.network.configuration.limits.snapshotWindowBytes)
        // The data that the sink has accepted is acknowledged, and a full window is on its way.
        let isFull = {
            guard let bytes = gate.bytes, let status = pair.a.status(pair.b) else { return false }
            return status.snapshotBytesConsumed == bytes && status.bytesSent >= bytes + window
        }
        #expect(try await eventually(isFull))

        for number in 1...30 {
            pair.a.network.send([pair.a.heartbeat(to: pair.b, number)])
            #expect(try await eventually { pair.b.received(from: pair.a).count == number })
        }
        #expect(isFull())

        await pair.a.network.stop()
        #expect(pair.a.results == [false])
        gate.open()
        await pair.b.network.stop()
        await pair.proxy.stop()
    }

    @Test func bandwidthIsLimited() async throws {
        let pair = try await Pair { $0.snapshotBytesPerSecondMax = 2_000_000 }
        let image = try Image.noise(bytes: 3_000_000, seed: 11)
        pair.a.sends(image, level: 0)

        let start = NIODeadline.now()
        pair.a.network.send([pair.a.snapshotRequest(to: pair.b)])
        #expect(try await eventually { pair.a.results == [true] })

        #expect(NIODeadline.now() - start > .milliseconds(1300))
        await pair.stop()
    }

    /// Both sides together hold at most the window and one chunk of a snapshot in memory. The test checks this whenever
    /// a chunk is made.
    @Test func memoryIsBounded() async throws {
        let pair = try await Pair()
        let image = try Image.noise(bytes: 100_000_000, seed: 12)

        let made = NIOLockedValueBox(0)
        let taken = NIOLockedValueBox(0)
        let mostUnderWay = NIOLockedValueBox(0)
        let largestChunk = NIOLockedValueBox(0)
        let window = pair.a.network.configuration.limits.snapshotWindowBytes
        pair.sinks.state.withLockedValue { state in
            // The sink accepts nothing before the sender has filled the window.
            state.beforeAppend = { bytes in
                while made.withLockedValue({ $0 }) < window { usleep(1000) }
                taken.withLockedValue { $0 = bytes }
            }
        }

        pair.a.sends(image, level: 0) { _, bytes in
            let before = made.withLockedValue { $0 }
            made.withLockedValue { $0 += bytes.count }
            mostUnderWay.withLockedValue { $0 = max($0, before + bytes.count - taken.withLockedValue { $0 }) }
            largestChunk.withLockedValue { $0 = max($0, bytes.count) }
            return bytes
        }

        pair.a.network.send([pair.a.snapshotRequest(to: pair.b)])
        #expect(try await eventually { !pair.a.results.isEmpty })
        #expect(pair.a.results == [true])
        #expect(pair.finished()?.streamBytes ?? 0 > 100_000_000)

        let most = mostUnderWay.withLockedValue { $0 }
        let chunk = largestChunk.withLockedValue { $0 }
        print("snapshot of 100 MB: at most \(most) B under way, window \(window) B, chunks of \(chunk) B")
        // The sink reports accepted data when the next chunk arrives.
        #expect(most >= window)
        #expect(most < window + 2 * chunk)
        #expect(chunk < 1 << 20)
        await pair.stop()
    }
}
