import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import MartletTransport
import Testing

extension ClusterTests {
    /// Leases keep their promises at every member, whatever happens to the leader.
    @Suite("leases") struct Leases {
        /// `LeaseChecker` checks the same in simulated time.
        @Test("a change of leader does not shorten a lease, and it expires once", .soak)
        func leaderChangeInRealTime() async throws {
            try await withCluster(3) { cluster in
                let (leader, followers) = try await cluster.roles()
                let client = cluster.client(followers)
                var grant = Etcdserverpb_LeaseGrantRequest()
                grant.ttl = 4
                let asked = ContinuousClock.now
                let lease = try await surely { try await client.leaseGrant(grant).id }
                try await surely { try await client.put("leased", Data("v".utf8), lease: lease) }
                let watch = try await client.watch(EtcdClient.watchRequest("leased", from: 1))

                try await Task.sleep(for: .seconds(2))
                await leader.server.killHard()
                let successor = try await cluster.leader(among: followers)

                var ask = Etcdserverpb_LeaseTimeToLiveRequest()
                ask.id = lease
                let left = try await successor.client.leaseTimeToLive(ask)
                // The remaining time is in whole seconds. An expired lease has none.
                let sum = (ContinuousClock.now - asked) + .seconds(max(0, left.ttl) + 1)
                #expect(sum >= .seconds(4), "\(left.ttl) of \(left.grantedTtl) seconds are left")
                #expect(left.grantedTtl == 4 || left.ttl == -1)

                try await leader.server.start()
                var deletions: [Int64] = []
                var iterator = watch.makeAsyncIterator()
                while deletions.isEmpty, let response = try await iterator.nextMessage() {
                    deletions += response.events.filter { $0.type == .delete }.map(\.kv.modRevision)
                }
                let lived = ContinuousClock.now - asked
                #expect(lived >= .seconds(4), "a lease of 4 seconds lived for \(lived)")
                #expect(lived < .seconds(60), "a lease of 4 seconds lived for \(lived)")
                #expect(deletions.count == 1)

                let (marker, attempts) = try await counted { try await client.put("marker", "1") }
                #expect((1...attempts).contains(Int(marker - deletions[0])), "something else was written at the expiry")
                try await eventually("no lease is left") { try await client.leaseLeases().leases.isEmpty }

                watch.cancel()
                await client.close()
                try await cluster.waitUntilEqual()
            }
        }

        /// The leader hangs, but its connections stay open. Another member becomes the leader and responds.
        @Test("a lease is kept alive through a follower whose leader hangs")
        func keepAliveWhileTheLeaderHangs() async throws {
            try await withCluster(3) { cluster in
                let (leader, followers) = try await cluster.roles()
                var grant = Etcdserverpb_LeaseGrantRequest()
                grant.ttl = 600
                let lease = try await surely { try await followers[0].client.leaseGrant(grant).id }

                let stream = try await followers[0].client.leaseKeepAliveStream()
                var iterator = stream.makeAsyncIterator()
                var renewal = Etcdserverpb_LeaseKeepAliveRequest()
                renewal.id = lease
                try await stream.send(renewal)
                #expect(try await iterator.nextMessage()?.ttl == 600)

                leader.server.signal(SIGSTOP)
                defer { leader.server.signal(SIGCONT) }
                try await stream.send(renewal)
                #expect(try await iterator.nextMessage()?.ttl == 600)
                stream.cancel()
            }
        }

        @Test("a follower renews leases and reports their remaining time")
        func keepAliveAtFollower() async throws {
            try await withCluster(3) { cluster in
                let (_, followers) = try await cluster.roles()
                var grant = Etcdserverpb_LeaseGrantRequest()
                grant.ttl = 600
                var ask = Etcdserverpb_LeaseTimeToLiveRequest()
                ask.id = try await surely { try await followers[0].client.leaseGrant(grant).id }
                ask.keys = true
                try await surely { try await followers[0].client.put("alive", Data("v".utf8), lease: ask.id) }
                try await eventually("the lease ages") { try await followers[0].client.leaseTimeToLive(ask).ttl < 598 }

                let stream = try await followers[1].client.leaseKeepAliveStream()
                var iterator = stream.makeAsyncIterator()
                var renewal = Etcdserverpb_LeaseKeepAliveRequest()
                renewal.id = ask.id
                let renewed = ContinuousClock.now
                try await stream.send(renewal)
                #expect(try await iterator.nextMessage()?.ttl == 600)
                stream.cancel()

                let told = try await followers[0].client.leaseTimeToLive(ask)
                #expect(told.grantedTtl == 600)
                #expect(told.keys == [Data("alive".utf8)])
                // The remaining time is rounded down. A delay only makes the sum larger.
                #expect(ContinuousClock.now - renewed + .seconds(told.ttl + 1) >= .seconds(600))

                grant.ttl = 1
                ask.id = try await surely { try await followers[0].client.leaseGrant(grant).id }
                // A put goes through the log, so its refusal shows that the follower has applied the revocation.
                let client = followers[1].client
                let lease = ask.id
                try await eventually("a lease expires without renewals") {
                    await failure { _ = try await client.put("short", Data(), lease: lease) }?.code == .notFound
                }
                #expect(try await client.leaseTimeToLive(ask).ttl == -1)
                #expect(try await client.get("short").kvs.isEmpty)
            }
        }

        @Test(
            "a leader with a slow disk knows a lease that another member has granted",
            .needs("a C compiler") { await SlowDisk.isAvailable })
        func renewalBeforeItsLeaderHasApplied() async throws {
            try await withCluster(3, hasSlowDisks: true) { cluster in
                let (leader, followers) = try await cluster.roles()
                try leader.slowDisk?.set(sync: TestCluster.electionTimeout / 2)

                for _ in 0..<4 {
                    var grant = Etcdserverpb_LeaseGrantRequest()
                    grant.ttl = 600
                    var renewal = Etcdserverpb_LeaseKeepAliveRequest()
                    renewal.id = try await surely { try await followers[0].client.leaseGrant(grant).id }

                    let stream = try await followers[0].client.leaseKeepAliveStream()
                    try await stream.send(renewal)
                    var iterator = stream.makeAsyncIterator()
                    #expect(try await iterator.nextMessage()?.ttl == 600)
                    stream.cancel()
                }

                try leader.slowDisk?.reset()
                try await cluster.waitUntilEqual()
            }
        }

        @Test(
            "a leader with a slow disk knows that another member has revoked a lease",
            .needs("a C compiler") { await SlowDisk.isAvailable })
        func revocationBeforeItsLeaderHasApplied() async throws {
            try await withCluster(3, hasSlowDisks: true) { cluster in
                let (leader, followers) = try await cluster.roles()
                var grant = Etcdserverpb_LeaseGrantRequest()
                grant.ttl = 600
                let leases = try await leasesKnownEverywhere(4, grant, cluster)
                try leader.slowDisk?.set(sync: TestCluster.electionTimeout / 2)

                for (number, lease) in leases.enumerated() {
                    var revocation = Etcdserverpb_LeaseRevokeRequest()
                    revocation.id = lease
                    _ = try await followers[0].client.leaseRevoke(revocation)

                    // Asks the leader and another member in turn.
                    let member = number % 2 == 0 ? leader : followers[1]
                    var renewal = Etcdserverpb_LeaseKeepAliveRequest()
                    renewal.id = lease
                    let stream = try await member.client.leaseKeepAliveStream()
                    try await stream.send(renewal)
                    var iterator = stream.makeAsyncIterator()
                    #expect(try await iterator.nextMessage()?.ttl == 0, "a revoked lease was renewed at \(member.name)")
                    stream.cancel()

                    var question = Etcdserverpb_LeaseTimeToLiveRequest()
                    question.id = lease
                    #expect(try await member.client.leaseTimeToLive(question).ttl == -1)
                }

                try leader.slowDisk?.reset()
                try await cluster.waitUntilEqual()
            }
        }

        private func leasesKnownEverywhere(
            _ count: Int, _ grant: Etcdserverpb_LeaseGrantRequest, _ cluster: TestCluster
        ) async throws -> [Int64] {
            var leases: [Int64] = []
            for _ in 0..<count {
                leases.append(try await surely { try await cluster[0].client.leaseGrant(grant).id })
            }
            try await cluster.waitUntilEqual()
            return leases
        }

        @Test("a suspended leader that was replaced does not renew leases when it continues")
        func renewalAtOldLeader() async throws {
            try await withCluster(3, hasLinks: true) { cluster in
                let (leader, followers) = try await cluster.roles()
                var grant = Etcdserverpb_LeaseGrantRequest()
                grant.ttl = 600
                let lease = try await surely { try await leader.client.leaseGrant(grant).id }
                let stream = try await leader.client.leaseKeepAliveStream()

                cluster.links?.set(.silent, between: leader.name, and: cluster.members.map(\.name))
                leader.server.signal(SIGSTOP)
                _ = try await cluster.leader(among: followers)
                leader.server.signal(SIGCONT)

                var renewal = Etcdserverpb_LeaseKeepAliveRequest()
                renewal.id = lease
                try await stream.send(renewal)
                let limit = Task {
                    try? await Task.sleep(for: TestCluster.electionTimeout)
                    stream.cancel()
                }
                var iterator = stream.makeAsyncIterator()
                let promise = (try? await iterator.nextMessage())?.ttl ?? 0
                limit.cancel()
                #expect(promise == 0, "the new leader does not know of this renewal")

                cluster.links?.openAll()
                try await cluster.waitUntilEqual()
            }
        }
    }
}
