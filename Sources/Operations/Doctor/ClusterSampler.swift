package import MartletClient
import MartletDiagnosis
import MartletEtcdAPI
import MartletPrimitives
package import MartletReports
package import MartletToolSupport
import NIOConcurrencyHelpers
package import NIOCore

/// Reads the status of all members of a cluster over connections that stay open. Owner: one task.
package final class ClusterSampler {
    /// The time limit for a response, so that a stopped member does not delay the sample.
    private let responseTimeout: TimeAmount

    private let global: any ClientOptions
    /// The client of the endpoints in the options.
    package let seed: EtcdClient
    private var members: [Etcdserverpb_Member] = []
    private var clients: [UInt64: (urls: [String], client: EtcdClient)] = [:]
    /// The last connection failure of each member, which is more informative than a timeout.
    private let reasons = NIOLockedValueBox<[UInt64: String]>([:])

    package init(_ global: any ClientOptions, responseTimeout: TimeAmount = .seconds(1)) throws(CommandError) {
        self.responseTimeout = responseTimeout
        self.global = global
        seed = EtcdClient(try global.clientConfiguration(), group: global.eventLoops)
    }

    package func close() async {
        await seed.close()
        for (_, client) in clients.values { await client.close() }
    }

    /// Reads the status of all members at once.
    ///
    /// - Throws: when no endpoint has ever returned the member list.
    package func sample() async throws(CommandError) -> ClusterSample {
        // A serializable read works without a leader.
        do throws(ClientError) { members = try await seed.memberList(isLinearizable: false).members } catch {
            if members.isEmpty { throw .failure("failed to fetch the member list: \(error)") }
        }

        var asked: [(Etcdserverpb_Member, EtcdClient?, Bool)] = []
        for member in members {
            let isNew = clients[member.id]?.urls != member.clientUrls
            asked.append((member, await client(of: member), isNew))
        }

        let samples = await withTaskGroup(of: MemberSample.self) { group in
            for (member, client, isNew) in asked {
                group.addTask { await Self.ask(member, client, isNew: isNew) }
            }
            var samples: [MemberSample] = []
            for await sample in group { samples.append(sample) }
            return samples
        }

        let reasons = reasons.withLockedValue { reasons in
            defer { reasons = [:] }
            return reasons
        }
        return ClusterSample(
            members: samples.map { sample in
                var sample = sample
                if !sample.error.isEmpty, let reason = reasons[sample.member.id] { sample.error = reason }
                return sample
            })
    }

    /// The client of a member; nil if the member has no client URL yet.
    private func client(of member: Etcdserverpb_Member) async -> EtcdClient? {
        if let known = clients[member.id] {
            if known.urls == member.clientUrls { return known.client }
            await known.client.close()
            clients[member.id] = nil
        }

        guard !member.clientUrls.isEmpty,
            var configuration = try? global.clientConfiguration(endpoints: member.clientUrls)
        else { return nil }
        configuration.requestTimeout = min(responseTimeout, .nanoseconds(global.commandTimeout.nanoseconds))
        configuration.dialTimeout = min(configuration.dialTimeout, configuration.requestTimeout)

        configuration.onConnectionFailure = { [id = member.id, reasons] _, error in
            reasons.withLockedValue { $0[id] = error.message }
        }

        let client = EtcdClient(configuration, group: global.eventLoops)
        clients[member.id] = (member.clientUrls, client)
        return client
    }

    private static func ask(
        _ member: Etcdserverpb_Member, _ client: EtcdClient?, isNew: Bool
    ) async -> MemberSample {
        var sample = MemberSample(member: member, status: nil, time: 0)
        guard let client else {
            sample.error = member.name.isEmpty ? "" : "no client URL is known"
            sample.time = NIODeadline.now().uptimeNanoseconds
            return sample
        }

        do throws(ClientError) {
            // The first call makes the connection, so it does not measure the round trip.
            if isNew { _ = try await client.status() }
            let start = NIODeadline.now()
            sample.status = try await client.status()
            sample.roundTripNanoseconds = (NIODeadline.now() - start).nanoseconds
        } catch { sample.error = error.description }
        sample.time = NIODeadline.now().uptimeNanoseconds
        guard let status = sample.status else { return sample }

        if let report: MemberReport = try? await client.consoleReport("member") {
            sample.report = report
            sample.isMartlet = true
            sample.time = NIODeadline.now().uptimeNanoseconds
            sample.syncs = LatencyHistogram(report.disk.syncCounts, firstBound: DiskReport.firstBoundSeconds)
            return sample
        }

        // Without a console, the report is built from the status and the metrics.
        sample.report = MemberReport(status)
        let timeout = client.configuration.requestTimeout
        if let page = try? await client.send(.init("/metrics"), timeout: timeout), page.status == 200 {
            sample.report?.add(metrics: page)
            sample.isMartlet = page.text.split(separator: "\n").contains { $0.hasPrefix("martlet_version") }
            sample.syncs = LatencyHistogram(MemberReport.syncsMetric, in: page.text)
        }
        return sample
    }
}
