import MartletClient
import MartletDiagnosis
import MartletEtcdAPI
import MartletPrimitives
import MartletReports
import MartletToolSupport
import MartletTransport
import NIOCore

/// Checks that each given endpoint can be reached. The members' reports cannot show that: a member that its peers reach
/// may still be closed to this host, or the endpoint may be mistyped.
enum EndpointCheck {
    /// Returns a finding for each endpoint that accepts no connection, in the given order.
    static func findings(_ global: any ClientOptions) async throws(CommandError) -> [Finding] {
        let configuration = try global.clientConfiguration()
        let checks = configuration.endpoints.map { endpoint in
            Task { await failure(of: endpoint, configuration, on: global.eventLoops) }
        }

        var findings: [Finding] = []
        for (endpoint, check) in zip(configuration.endpoints, checks) {
            guard let reason = await check.value else { continue }
            findings.append(
                Finding(
                    .warning, .endpointUnreachable, "The endpoint \(endpoint) cannot be reached: \(reason).",
                    why: "Clients that use it fail, or wait before they try another.",
                    remedy: "Check that its member runs, and that this host has access and the right TLS files. "
                        + "Compare it with the members' client URLs:",
                    command: "martletctl member list -w table"))
        }
        return findings
    }

    /// Returns a finding if the endpoints that respond do not all belong to one cluster.
    static func comparison(_ global: any ClientOptions) async throws(CommandError) -> Finding? {
        let configuration = try global.clientConfiguration()
        guard configuration.endpoints.count > 1 else { return nil }

        let requests = configuration.endpoints.map { endpoint in
            var single = configuration
            single.endpoints = [endpoint]
            let client = EtcdClient(single, group: global.eventLoops)
            return Task { () -> EndpointView? in
                let view = try? await Self.view(of: endpoint, client)
                await client.close()
                return view
            }
        }

        var views: [EndpointView] = []
        for request in requests {
            if let view = await request.value { views.append(view) }
        }
        return EndpointView.finding(views)
    }

    private static func view(of endpoint: Endpoint, _ client: EtcdClient) async throws(ClientError) -> EndpointView {
        var report: ClusterReport?
        do throws(ClientError) { report = try await client.consoleReport("cluster") } catch {
            // etcd's API is worth trying only if the console has responded, and has refused this user.
            guard error.message.hasPrefix("etcdserver: ") else { throw error }
        }
        if let report { return EndpointView(endpoint.description, report) }

        let status = try await client.status()
        var view = EndpointView(endpoint.description)
        view.cluster = status.header.clusterID.hex()
        view.member = status.header.memberID.hex()
        if status.leader != 0, let list = try? await client.memberList(isLinearizable: false) {
            view.leader = status.leader.hex()
            view.members = list.members.map { $0.id.hex() }
        }
        return view
    }

    private static func failure(
        of endpoint: Endpoint, _ configuration: EtcdClient.Configuration, on group: any EventLoopGroup
    ) async -> String? {
        let tls = configuration.tls
        let timeout = max(configuration.dialTimeout, configuration.requestTimeout)

        do throws(ClientError) {
            await (try await Dialer(endpoint, tls: tls, timeout: timeout).connect(on: group)).close()
            return nil
        } catch {
            if error.isLasting || error.message.hasSuffix(": timed out") { return error.message }
            // A metrics URL serves only HTTP/1.1.
            let response = try? await HTTPClient.send(.init("/version"), to: endpoint, tls: tls, timeout: timeout)
            return response == nil ? error.message : nil
        }
    }
}
