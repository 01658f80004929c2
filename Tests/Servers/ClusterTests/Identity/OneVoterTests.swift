import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

/// The server of the previous release, which `make upgrade` provides.
private let previousRelease: String? = Binaries.environment("MARTLET_PREVIOUS").map { $0 + "/martlet" }

extension ClusterTests {
    /// A member moves to a new machine, and its old machine comes back.
    @Suite("One voter is one process") struct OneVoter {
        private static let recovery = "this disk is from before the member's move"
        private static let refusal = "is a copy from before the move"
        private static let restart = "restarting to check it"
        private static let shutOut = "which is shut out"

        // MARK: The guard fires

        @Test("the old machine does not start beside the new one, and recovers once the new one is gone")
        func oldMachineStartsLast() async throws {
            let (a, b, old) = try await cluster()
            let new = try await moveToNewMachine(old, seenBy: [a, b])

            try old.launch([])
            try await expectStop(of: old, for: new)
            try await waitForFinding(at: a, naming: old)
            #expect(try await a.run("doctor --data-dir \(old.data) -w json").output.contains("duplicate-member"))

            new.kill()
            try await old.start()
            try await eventually("it has recovered") { old.log.contains("recovered: this member votes again") }
            try await waitUntilRecorded(old, by: [a, b])
            #expect(!FileManager.default.fileExists(atPath: old.data + "/member/wal/duplicate"))
            #expect(try await !findings(at: a).contains("duplicate-member"))
            for host in [a, b, old, new] { host.remove() }
        }

        @Test("an old machine that has started before all others stops when they come")
        func oldMachineStartsFirst() async throws {
            let (a, b, old) = try await cluster()
            let new = try await moveToNewMachine(old, seenBy: [a, b])
            for host in [a, b, new] { host.kill() }

            try await launchWithoutPeers(old)
            try await launchWithoutPeers(new)
            for host in [a, b] { try host.launch([]) }

            try await expectStop(of: old, for: new)
            #expect(old.log.contains(Self.restart))
            for host in [a, b, old, new] { host.remove() }
        }

        @Test("the old disk does not elect a member that lacks a write which the new machine has acknowledged")
        func oldDiskDoesNotVote() async throws {
            let (a, b, old) = try await cluster()
            let new = try await moveToNewMachine(old, seenBy: [a, b])
            b.kill()
            try await write("late", at: a)
            for host in [a, new] { host.kill() }

            try await launchWithoutPeers(old)
            try b.launch([])
            try await eventually("it waits for a majority") { old.log.contains("the recovery waits for a leader") }
            #expect(old.log.contains(Self.recovery))
            #expect(!b.log.contains("became leader"))

            try await a.start()
            try await waitUntilRecorded(old, by: [a, b, old])
            try await eventually("the write is kept") { try await old.run("get late").output == "late\n1\n" }
            for host in [a, b, old, new] { host.remove() }
        }

        @Test("a clone that was refused recovers before it replaces one of two members")
        func refusedCloneRecovers() async throws {
            let a = try ManagedHost("a")
            let original = try ManagedHost("b")
            try await a.start("--cluster-init")
            try await original.start("--join", try await a.token())
            try await original.waitUntilVoting()
            let clone = try original.copyToNewMachine()
            try await original.start()

            #expect(try await clone.refusal().contains("is a copy of that member"))
            #expect(FileManager.default.fileExists(atPath: clone.data + "/member/wal/recovering"))

            try await write("late", at: original)
            original.kill()
            try await clone.start()
            try await waitUntilRecorded(clone, by: [a, clone])
            try await eventually("the write is kept") { try await clone.run("get late").output == "late\n1\n" }
            for host in [a, original, clone] { host.remove() }
        }

        @Test("after `member recover`, an old image does not elect a member that lacks a write")
        func oldImageRecovers() async throws {
            let (a, b, c) = try await cluster()
            #expect(try await c.run("member recover --data-dir \(c.data)").errors.contains("stop it first"))
            let image = try c.copyToNewMachine()
            b.kill()
            try await c.start()
            try await write("late", at: a)
            a.kill()

            image.swapPorts(with: c)
            try await image.lines("member recover --data-dir \(image.data)")
            for host in [image, b] { try host.launch([]) }
            try await eventually("it waits for a majority") { image.log.contains("the recovery waits for a leader") }
            #expect(!b.log.contains("became leader"))

            try await a.start()
            try await eventually("the write is kept") { try await image.run("get late").output == "late\n1\n" }
            for host in [a, b, c, image] { host.remove() }
        }

        // MARK: The guard stays quiet

        @Test("`member recover` refuses a member that nobody could help")
        func soleMemberDoesNotRecover() async throws {
            let host = try ManagedHost("a")
            try await host.start("--cluster-init")
            try await host.stop()

            #expect(try await host.run("member recover --data-dir \(host.data)").errors.contains("no other voter"))
            try await host.start()
            host.remove()
        }

        @Test("a move, quick restarts, a return to the old address and a swap stop nobody")
        func oneDiskChangesAddresses() async throws {
            let (a, b, c) = try await cluster()
            let spare = try ManagedHost("spare")

            // The second round returns to the first address.
            for _ in 0..<2 {
                c.swapPorts(with: spare)
                try await c.start()
                try await waitUntilRecorded(c, by: [a, b, c])
                expectQuiet([a, b, c])

                c.kill()
                try await c.start()
                expectQuiet([a, b, c])
            }

            b.swapPorts(with: c)
            for host in [b, c] { try host.launch([]) }
            for host in [b, c] { try await waitUntilRecorded(host, by: [a, b, c]) }
            expectQuiet([a, b, c])
            #expect(try await !findings(at: a).contains("duplicate-member"))
            for host in [a, b, c, spare] { host.remove() }
        }

        @Test("a member that nobody can dial, as behind NAT, votes over lent connections")
        func lentConnections() async throws {
            let (a, b, c) = try await cluster()
            let recorded = c.peerURL
            b.kill()
            try c.move()

            try await c.start("--initial-advertise-peer-urls", recorded)
            try await write("k", at: a)
            expectQuiet([a, c])
            for host in [a, b, c] { host.remove() }
        }

        @Test("`member update` before a move causes no recovery", arguments: [false, true])
        func updateBeforeMove(isRunning: Bool) async throws {
            let (a, b, c) = try await cluster()
            let target = try ManagedHost("target")
            let id = try await a.lines("member list").first { $0.contains(", c, ") }?.prefix { $0 != "," } ?? ""
            if !isRunning { c.kill() }

            try await write("before", at: a)
            try await a.lines("member update \(id) --peer-urls=\(target.peerURL)")
            if isRunning {
                try await eventually("the member accepts the change") { c.log.contains("changed while it ran") }
                try await write("after", at: c)
                #expect(try await a.run("member list").output.contains(", c, \(target.peerURL),"))
                expectQuiet([c])
            }

            c.swapPorts(with: target)
            try await c.start()
            try await waitUntilRecorded(c, by: [a, b, c])
            expectQuiet([a, b, c])
            for host in [a, b, c, target] { host.remove() }
        }

        @Test("a member that listens on all interfaces needs no recovery when another of its addresses is recorded")
        func updateToAnotherInterface() async throws {
            let (a, b, c) = try await cluster()
            let id = try await a.lines("member list").first { $0.contains(", c, ") }?.prefix { $0 != "," } ?? ""
            c.kill()
            try await write("before", at: a)
            try await a.lines("member update \(id) --peer-urls=\(c.peerURL.replacing("127.0.0.1", with: "127.0.0.2"))")
            b.kill()

            try await c.start("--listen-peer-urls", c.peerURL.replacing("127.0.0.1", with: "0.0.0.0"))
            expectQuiet([a, c])
            for host in [a, b, c] { host.remove() }
        }

        // MARK: Two releases

        @Suite(.enabled(if: previousRelease != nil, "runs in `make upgrade` and `make soak` only"))
        struct WithPreviousRelease {
            private let steps = OneVoter()

            @Test("among peers of the previous release, a move is quiet and the old machine stops")
            func earlierPeers() async throws {
                let (a, b, old) = try await steps.cluster(binary: previousRelease)
                let new = try await steps.moveToNewMachine(old, seenBy: [a, b])

                old.binary = nil
                try old.launch([])
                try await steps.expectStop(of: old, for: new)
                for host in [a, b, old, new] { host.remove() }
            }

            @Test("an old machine with the previous release stops or is shut out")
            func earlierOldMachine() async throws {
                let (a, b, old) = try await steps.cluster()
                let new = try await steps.moveToNewMachine(old, seenBy: [a, b])

                old.binary = previousRelease
                try old.launch([])
                try await steps.waitForFinding(at: a, naming: old)
                try await eventually("both peers refuse it") {
                    old.log.contains(OneVoter.refusal) || [a, b].allSatisfy { $0.log.contains("stop its old machine") }
                }

                b.kill()
                try await steps.write("k", at: new)
                steps.expectQuiet([new])
                for host in [a, b, old, new] { host.remove() }
            }
        }

        // MARK: Steps

        private func cluster(binary: String? = nil) async throws -> (ManagedHost, ManagedHost, ManagedHost) {
            let hosts = try ["a", "b", "c"].map(ManagedHost.init)
            for host in hosts { host.binary = binary }

            try await hosts[0].start("--cluster-init")
            for host in hosts.dropFirst() {
                try await host.start("--join", try await hosts[0].token())
                try await host.waitUntilVoting()
            }
            return (hosts[0], hosts[1], hosts[2])
        }

        private func moveToNewMachine(_ old: ManagedHost, seenBy peers: [ManagedHost]) async throws -> ManagedHost {
            let new = try old.copyToNewMachine()
            try await new.start()
            try await waitUntilRecorded(new, by: peers + [new])
            expectQuiet(peers + [new])
            return new
        }

        private func launchWithoutPeers(_ host: ManagedHost) async throws {
            try host.launch([])
            try await eventually("it dials its peers") { host.log.contains("prober detected unhealthy status") }
        }

        private func waitUntilRecorded(_ host: ManagedHost, by members: [ManagedHost]) async throws {
            for member in members {
                try await eventually("\(member.name) records the address of \(host.name)") {
                    try await member.run("member list").output.contains(", \(host.name), \(host.peerURL),")
                }
            }
        }

        private func write(_ key: String, at host: ManagedHost) async throws {
            try await eventually("\(host.name) takes a write") { try await host.run("put \(key) 1").exitStatus == 0 }
        }

        private func findings(at host: ManagedHost) async throws -> String {
            try await host.run("doctor -w json").output
        }

        private func waitForFinding(at host: ManagedHost, naming old: ManagedHost) async throws {
            try await eventually("the doctor names the old machine") {
                let findings = try await findings(at: host)
                return findings.contains("duplicate-member") && findings.contains(old.peerURL)
            }
        }

        private func expectStop(of old: ManagedHost, for new: ManagedHost) async throws {
            try await eventually("the old machine stops") { !old.isRunning }
            #expect(old.log.contains(Self.refusal), "\(old.log)")
            #expect(old.log.contains(new.peerURL), "\(old.log)")

            try await write("k", at: new)
            expectQuiet([new])
        }

        private func expectQuiet(_ hosts: [ManagedHost], sourceLocation: SourceLocation = #_sourceLocation) {
            for host in hosts {
                let log = host.log
                let alarms = [Self.recovery, Self.restart, Self.shutOut].filter { log.contains($0) }
                #expect(host.isRunning, "\(log)", sourceLocation: sourceLocation)
                #expect(alarms.isEmpty, "\(log)", sourceLocation: sourceLocation)
            }
        }
    }
}
