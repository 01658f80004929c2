import MartletEtcdAPI
package import MartletPrimitives
import MartletToolSupport

/// The result of `endpoint health` for one endpoint.
package struct EndpointHealth: Sendable {
    package var endpoint: String
    package var isHealthy: Bool
    /// The time that the check took.
    package var took: GoDuration
    /// The reason why the endpoint is not healthy; empty for a healthy one.
    package var error: String

    init(endpoint: String, isHealthy: Bool, took: GoDuration, error: String = "") {
        self.endpoint = endpoint
        self.isHealthy = isHealthy
        self.took = took
        self.error = error
    }
}

extension Printer {
    /// Prints the results of `endpoint health` for stdout. In the simple format, lines of unhealthy endpoints go to
    /// stderr: see `unhealthyLines`.
    func endpointHealth(_ results: [EndpointHealth]) throws(CommandError) -> [UInt8] {
        try print(
            nil,
            simple: { text in
                for result in results where result.isHealthy && result.error.isEmpty {
                    text.line(
                        "\(result.endpoint) is healthy: successfully committed proposal: took = \(result.took)")
                }
            },
            json: { json in
                json.array { json in
                    for result in results {
                        json.object { json in
                            json.field("endpoint", result.endpoint)
                            json.field("health", result.isHealthy)
                            json.field("took", result.took.description)
                            json.field("error", unlessEmpty: result.error)
                        }
                    }
                }
            },
            fields: { text in
                for result in results {
                    text.field("Endpoint", quoted: result.endpoint)
                    text.field("Health", result.isHealthy)
                    text.field("Took", result.took)
                    text.field("Error", result.error)
                    text.line()
                }
            },
            table: {
                var table = TableWriter(headings: ["ENDPOINT", "HEALTH", "TOOK", "ERROR"])
                for result in results {
                    table.append([result.endpoint, "\(result.isHealthy)", "\(result.took)", result.error])
                }
                return table
            })
    }

    /// The lines for stderr in the simple format; none in other formats.
    func unhealthyLines(_ results: [EndpointHealth]) -> [String] {
        guard format == .simple else { return [] }
        return results.filter { !$0.error.isEmpty }.map {
            "\($0.endpoint) is unhealthy: failed to commit proposal: \($0.error)"
        }
    }

    /// Prints the responses of `endpoint status`.
    func endpointStatus(
        _ results: [(endpoint: String, status: Etcdserverpb_StatusResponse)]
    ) throws(CommandError) -> [UInt8] {
        try print(
            nil,
            simple: { text in
                for result in results {
                    text.line(statusCells(result.endpoint, result.status).joined(separator: ", "))
                }
            },
            json: { json in
                json.array { json in
                    for result in results {
                        json.object { json in
                            json.field("Endpoint", result.endpoint)
                            json.field("Status", object: { $0.status(result.status) })
                        }
                    }
                }
            },
            fields: { text in
                for result in results { fieldsStatus(result.endpoint, result.status, into: &text) }
            },
            table: {
                var table = TableWriter(headings: [
                    "ENDPOINT", "ID", "VERSION", "DB SIZE", "IS LEADER", "IS LEARNER", "RAFT TERM", "RAFT INDEX",
                    "RAFT APPLIED INDEX", "ERRORS", "STORAGE VERSION", "IN USE", "PERCENTAGE NOT IN USE", "QUOTA",
                    "DOWNGRADE TARGET VERSION", "DOWNGRADE ENABLED",
                ])
                for (endpoint, status) in results { table.append(statusCells(endpoint, status) + laterCells(status)) }
                return table
            })
    }

    private func statusCells(_ endpoint: String, _ status: Etcdserverpb_StatusResponse) -> [String] {
        [
            endpoint, status.header.memberID.hex(), status.version,
            GoText.humanBytes(UInt64(max(0, status.dbSize))), "\(status.leader == status.header.memberID)",
            "\(status.isLearner)", "\(status.raftTerm)", "\(status.raftIndex)", "\(status.raftAppliedIndex)",
            status.errors.joined(separator: ", "),
        ]
    }

    /// The columns that etcdctl 3.7 adds.
    private func laterCells(_ status: Etcdserverpb_StatusResponse) -> [String] {
        let unused = status.dbSize > 0 ? 100 - status.dbSizeInUse &* 100 / status.dbSize : 0
        return [
            status.storageVersion, GoText.humanBytes(UInt64(max(0, status.dbSizeInUse))), "\(max(0, unused))%",
            GoText.humanBytes(UInt64(max(0, status.dbSizeQuota))), status.downgradeInfo.targetVersion,
            "\(status.downgradeInfo.enabled)",
        ]
    }

    private func fieldsStatus(
        _ endpoint: String, _ status: Etcdserverpb_StatusResponse, into text: inout Text
    ) {
        text.header(status.header)
        text.field("Version", quoted: status.version)
        text.field("DBSize", status.dbSize)
        text.field("Leader", status.leader)
        text.field("IsLearner", status.isLearner)
        text.field("RaftIndex", status.raftIndex)
        text.field("RaftTerm", status.raftTerm)
        text.field("RaftAppliedIndex", status.raftAppliedIndex)
        text.field("Errors", "[" + status.errors.joined(separator: " ") + "]")
        text.field("Endpoint", quoted: endpoint)
        text.field("StorageVersion", quoted: status.storageVersion)
        text.field("DBSizeInUse", status.dbSizeInUse)
        text.field("DBSizeQuota", status.dbSizeQuota)
        text.field("DowngradeTargetVersion", quoted: status.downgradeInfo.targetVersion)
        text.field("DowngradeEnabled", status.downgradeInfo.enabled)
        text.line()
    }

    /// Prints the responses of `endpoint hashkv`.
    func endpointHashKV(
        _ results: [(endpoint: String, hash: Etcdserverpb_HashKVResponse)]
    ) throws(CommandError) -> [UInt8] {
        try print(
            nil,
            simple: { text in for result in results { text.line("\(result.endpoint), \(result.hash.hash)") } },
            json: { json in
                json.array { json in
                    for result in results {
                        json.object { json in
                            json.field("Endpoint", result.endpoint)
                            json.field("HashKV", object: { $0.hashKV(result.hash) })
                        }
                    }
                }
            },
            fields: { text in
                for result in results {
                    text.header(result.hash.header)
                    text.field("Endpoint", quoted: result.endpoint)
                    text.field("Hash", result.hash.hash)
                    text.field("HashRevision", result.hash.hashRevision)
                    text.line()
                }
            },
            table: {
                var table = TableWriter(headings: ["ENDPOINT", "HASH", "HASH REVISION"])
                for (endpoint, hash) in results { table.append([endpoint, "\(hash.hash)", "\(hash.hashRevision)"]) }
                return table
            })
    }

    /// Prints the response of `alarm list` and `alarm disarm`.
    func alarm(_ response: Etcdserverpb_AlarmResponse) throws(CommandError) -> [UInt8] {
        try print(
            response,
            simple: { text in
                for alarm in response.alarms {
                    text.line("memberID:\(alarm.memberID) alarm:\(Self.name(alarm.alarm)) ")
                }
            },
            json: { json in
                json.object { json in
                    json.header(response.header, isPresent: response.hasHeader)
                    if response.alarms.isEmpty { return }
                    json.field(
                        "alarms",
                        array: { json in
                            for alarm in response.alarms {
                                json.object { json in
                                    json.field("memberID", unlessZero: alarm.memberID)
                                    json.field("alarm", unlessZero: alarm.alarm.rawValue)
                                }
                            }
                        })
                }
            },
            fields: { text in
                text.header(response.header)
                for alarm in response.alarms {
                    text.field("MemberID", alarm.memberID)
                    text.field("AlarmType", Self.name(alarm.alarm))
                    text.line()
                }
            })
    }

    /// An alarm's name as etcd writes it.
    static func name(_ alarm: Etcdserverpb_AlarmType) -> String {
        switch alarm {
        case .none: "NONE"
        case .nospace: "NOSPACE"
        case .corrupt: "CORRUPT"
        case .UNRECOGNIZED(let number): "\(number)"
        }
    }

    /// Prints the response of `move-leader`.
    func moveLeader(
        _ response: Etcdserverpb_MoveLeaderResponse, from leader: UInt64, to target: UInt64
    ) throws(CommandError) -> [UInt8] {
        try print(
            response,
            simple: { $0.line("Leadership transferred from \(leader.hex()) to \(target.hex())") },
            json: { json in
                json.object { $0.header(response.header, isPresent: response.hasHeader) }
            })
    }

    /// Prints the result of `downgrade ACTION`.
    func downgrade(_ response: Etcdserverpb_DowngradeResponse, action: String) throws(CommandError) -> [UInt8] {
        try print(
            response,
            simple: { $0.line("Downgrade \(action) success, cluster version \(response.version)") },
            json: { json in
                json.object { json in
                    json.header(response.header, isPresent: response.hasHeader)
                    json.field("version", response.version)
                }
            })
    }
}

extension JSONText {
    fileprivate mutating func status(_ status: Etcdserverpb_StatusResponse) {
        header(status.header, isPresent: status.hasHeader)
        field("version", unlessEmpty: status.version)
        field("dbSize", unlessZero: status.dbSize)
        field("leader", unlessZero: status.leader)
        field("raftIndex", unlessZero: status.raftIndex)
        field("raftTerm", unlessZero: status.raftTerm)
        field("raftAppliedIndex", unlessZero: status.raftAppliedIndex)
        field("errors", unlessEmpty: status.errors)
        field("dbSizeInUse", unlessZero: status.dbSizeInUse)
        field("isLearner", unlessFalse: status.isLearner)
        field("storageVersion", unlessEmpty: status.storageVersion)
        field("dbSizeQuota", unlessZero: status.dbSizeQuota)
        if status.hasDowngradeInfo {
            field(
                "downgradeInfo",
                object: { json in
                    json.field("enabled", unlessFalse: status.downgradeInfo.enabled)
                    json.field("targetVersion", unlessEmpty: status.downgradeInfo.targetVersion)
                })
        }
    }

    fileprivate mutating func hashKV(_ hash: Etcdserverpb_HashKVResponse) {
        header(hash.header, isPresent: hash.hasHeader)
        field("hash", unlessZero: hash.hash)
        field("compact_revision", unlessZero: hash.compactRevision)
        field("hash_revision", unlessZero: hash.hashRevision)
    }
}
