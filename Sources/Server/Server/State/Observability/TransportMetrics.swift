import MartletMemberCore
import MartletTransport
import MartletWire
import Synchronization

/// The transport's metrics: connections, calls and messages of clients.
struct TransportMetrics {
    /// The total size of the writes that wait for room in the log.
    let waitingBytes: ProposalBacklog.WaitingBytes
    /// True for `--metrics extensive`, which adds the durations of calls.
    let isExtensive: Bool

    func add(_ transport: ServerCounters, clientBytes: Int, to page: inout MetricsPage) {
        page.counter(
            "etcd_network_client_grpc_received_bytes_total", "Bytes received from clients.",
            Int(transport.receivedBytes))
        page.counter("etcd_network_client_grpc_sent_bytes_total", "Bytes sent to clients.", Int(transport.sentBytes))

        page.gauge(
            "martlet_client_connections", "Open client connections.",
            Int(transport.connectionsOpened) - Int(transport.connectionsClosed))
        page.counter(
            "martlet_client_connections_refused_total", "Client connections closed because a limit was reached.",
            Int(transport.connectionsRefused))
        page.gauge(
            "martlet_client_held_bytes", "Bytes held for clients that have not finished a request or read a response.",
            max(0, clientBytes))
        page.counter(
            "martlet_client_streams_ended_total",
            "Streams and connections closed because clients held too much memory.",
            Int(transport.endedForMemory))
        page.gauge(
            "martlet_client_waiting_write_bytes", "Bytes of writes that wait for room in the log.",
            waitingBytes.total.load(ordering: .relaxed))

        page.counter("martlet_http_requests_total", "Plain HTTP requests.", Int(transport.httpRequests))
        page.family(
            "etcd_server_client_requests_total", "Calls started, by the client's API version.", "counter",
            transport.clients.flatMap { client in
                [("stream", client.streams), ("unary", client.unary)].filter { $0.1 > 0 }.map {
                    ("client_api_version=\"\(client.version)\",type=\"\($0.0)\"", Double($0.1))
                }
            })

        addCalls(transport, to: &page)
        if isExtensive { addHandling(transport, to: &page) }
    }

    private func addCalls(_ transport: ServerCounters, to page: inout MetricsPage) {
        var started: [(labels: String, value: Double)] = []
        var handled: [(labels: String, value: Double)] = []
        var received: [(labels: String, value: Double)] = []
        var sent: [(labels: String, value: Double)] = []

        for description in MartletWire.RPCMethod.table {
            let index = description.method.rawValue
            let labels = Self.labels(of: description)
            started.append((labels, Double(transport.started[index])))
            received.append((labels, Double(transport.messagesReceived[index])))
            sent.append((labels, Double(transport.messagesSent[index])))
            for code in RPCCode.allCases {
                let count = transport.handled(index, code)
                handled.append(("grpc_code=\"\(code.metricLabel)\",\(labels)", Double(count)))
            }
        }

        page.family("grpc_server_started_total", "Calls started on the server.", "counter", started)
        page.family("grpc_server_handled_total", "Calls completed on the server, by code.", "counter", handled)
        page.family("grpc_server_msg_received_total", "Messages received from clients.", "counter", received)
        page.family("grpc_server_msg_sent_total", "Messages sent to clients.", "counter", sent)
    }

    /// The durations of calls, by method. Only with `--metrics extensive`.
    private func addHandling(_ transport: ServerCounters, to page: inout MetricsPage) {
        let bounds = ServerCounters.handlingBounds
        page.header("grpc_server_handling_seconds", "Durations of calls until their completion.", "histogram")
        for description in MartletWire.RPCMethod.table {
            let index = description.method.rawValue
            let labels = Self.labels(of: description)
            var total: UInt64 = 0
            for bucket in 0...bounds.count {
                total += transport.handlingCounts[index * (bounds.count + 1) + bucket]
                let bound = bucket < bounds.count ? MetricsPage.number(bounds[bucket]) : "+Inf"
                page.plain("grpc_server_handling_seconds_bucket{\(labels),le=\"\(bound)\"}", Double(total))
            }

            page.plain(
                "grpc_server_handling_seconds_sum{\(labels)}", Double(transport.handlingNanoseconds[index]) / 1e9)
            page.plain("grpc_server_handling_seconds_count{\(labels)}", Double(total))
        }
    }

    private static func labels(of description: RPCMethodDescription) -> String {
        let kind =
            switch description.streaming {
            case .unary: "unary"
            case .serverStreaming: "server_stream"
            case .bidirectional: "bidi_stream"
            }
        return "grpc_method=\"\(description.name)\",grpc_service=\"\(description.service)\",grpc_type=\"\(kind)\""
    }
}

extension RPCCode {
    /// The code's name as gRPC's Prometheus metrics write it.
    var metricLabel: String {
        switch self {
        case .ok: "OK"
        case .cancelled: "Canceled"
        case .unknown: "Unknown"
        case .invalidArgument: "InvalidArgument"
        case .deadlineExceeded: "DeadlineExceeded"
        case .notFound: "NotFound"
        case .alreadyExists: "AlreadyExists"
        case .permissionDenied: "PermissionDenied"
        case .resourceExhausted: "ResourceExhausted"
        case .failedPrecondition: "FailedPrecondition"
        case .aborted: "Aborted"
        case .outOfRange: "OutOfRange"
        case .unimplemented: "Unimplemented"
        case .internal: "Internal"
        case .unavailable: "Unavailable"
        case .dataLoss: "DataLoss"
        case .unauthenticated: "Unauthenticated"
        }
    }
}
