import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletTransport
package import MartletWire
import SwiftProtobuf

/// A method of the API, with its name in case files: `KV/Range`.
package struct Method: Sendable {
    package let name: String
    let path: RPCPath
    /// Nil for the methods that no server implements.
    let rpc: MartletWire.RPCMethod?
    let requestType: any Message.Type
    let responseType: any Message.Type

    package init(_ rpc: MartletWire.RPCMethod) {
        guard let method = Self.byRPC[rpc] else { preconditionFailure("the table of methods lacks \(rpc)") }
        self = method
    }

    /// The method behind a path of the JSON gateway, which may have a query.
    init?(gatewayTarget target: String) {
        let parts = target.prefix { $0 != "?" }.split(separator: "/")
        let path = "/v3/" + parts.dropFirst().joined(separator: "/")
        guard parts.first?.hasPrefix("v3") == true, let rpc = MartletWire.RPCMethod(gatewayPath: path) else {
            return nil
        }
        self.init(rpc)
    }

    /// Encodes a request. Throws if it names a field that the message does not have.
    package func encode(_ request: Value) throws -> [UInt8] {
        do { return try requestType.init(jsonString: request.json).serializedBytes() } catch {
            throw SuiteError("\(name): \(request): \(error)")
        }
    }

    /// Decodes a response as a tree, with bytes fields decoded from base64.
    package func decode(_ message: [UInt8]) throws -> Value { try decode(message, as: responseType) }

    func describe(request: [UInt8]) -> String { name + " " + describe(request, as: requestType) }
    func describe(response: [UInt8]) -> String { describe(response, as: responseType) }

    /// The method that a case file calls `name`.
    package static func named(_ name: String) throws -> Method {
        guard let method = all[name] else { throw SuiteError("there is no method \(name)") }
        return method
    }

    private init(_ rpc: MartletWire.RPCMethod, _ request: any Message.Type, _ response: any Message.Type) {
        let service = "\(rpc.description.service)".split(separator: ".").last ?? ""
        self.init("\(service)/\(rpc.description.name)", RPCPath(rpc), request, response, rpc: rpc)
    }

    private init(
        _ name: String, _ path: RPCPath, _ request: any Message.Type, _ response: any Message.Type,
        rpc: MartletWire.RPCMethod? = nil
    ) {
        self.name = name
        self.path = path
        self.rpc = rpc
        requestType = request
        responseType = response
    }

    private func decode(_ bytes: [UInt8], as type: any Message.Type) throws -> Value {
        var options = JSONEncodingOptions()
        options.preserveProtoFieldNames = true
        options.alwaysPrintInt64sAsNumbers = true
        let json: [UInt8] = try type.init(serializedBytes: bytes).jsonUTF8Bytes(options: options)
        return Method.withBytes(try Value(json: json), field: nil, method: name)
    }

    private func describe(_ bytes: [UInt8], as type: any Message.Type) -> String {
        (try? decode(bytes, as: type).description) ?? "malformed: \(Value.readable(bytes))"
    }

    /// Decodes the base64 text of bytes fields.
    static func withBytes(_ value: Value, field: String?, method: String) -> Value {
        switch value {
        case .text(let text) where FieldKind(field, method: method) != .plain:
            return .bytes(Value.decode(base64: text))
        case .list(let items): return .list(items.map { withBytes($0, field: field, method: method) })
        case .map(let fields):
            return .map(
                fields.map { .init(name: $0.name, value: withBytes($0.value, field: $0.name, method: method)) })
        default: return value
        }
    }

    private static let byRPC = Dictionary(
        uniqueKeysWithValues: all.values.compactMap { method in method.rpc.map { ($0, method) } })

    private static let all: [String: Method] = {
        var methods: [Method] = [
            Method(.range, Etcdserverpb_RangeRequest.self, Etcdserverpb_RangeResponse.self),
            Method(.rangeStream, Etcdserverpb_RangeRequest.self, Etcdserverpb_RangeStreamResponse.self),
            Method(.put, Etcdserverpb_PutRequest.self, Etcdserverpb_PutResponse.self),
            Method(.deleteRange, Etcdserverpb_DeleteRangeRequest.self, Etcdserverpb_DeleteRangeResponse.self),
            Method(.txn, Etcdserverpb_TxnRequest.self, Etcdserverpb_TxnResponse.self),
            Method(.compact, Etcdserverpb_CompactionRequest.self, Etcdserverpb_CompactionResponse.self),
            Method(.watch, Etcdserverpb_WatchRequest.self, Etcdserverpb_WatchResponse.self),
            Method(.leaseGrant, Etcdserverpb_LeaseGrantRequest.self, Etcdserverpb_LeaseGrantResponse.self),
            Method(.leaseRevoke, Etcdserverpb_LeaseRevokeRequest.self, Etcdserverpb_LeaseRevokeResponse.self),
            Method(.leaseKeepAlive, Etcdserverpb_LeaseKeepAliveRequest.self, Etcdserverpb_LeaseKeepAliveResponse.self),
            Method(
                .leaseTimeToLive, Etcdserverpb_LeaseTimeToLiveRequest.self, Etcdserverpb_LeaseTimeToLiveResponse.self),
            Method(.leaseLeases, Etcdserverpb_LeaseLeasesRequest.self, Etcdserverpb_LeaseLeasesResponse.self),
            Method(.memberAdd, Etcdserverpb_MemberAddRequest.self, Etcdserverpb_MemberAddResponse.self),
            Method(.memberRemove, Etcdserverpb_MemberRemoveRequest.self, Etcdserverpb_MemberRemoveResponse.self),
            Method(.memberUpdate, Etcdserverpb_MemberUpdateRequest.self, Etcdserverpb_MemberUpdateResponse.self),
            Method(.memberList, Etcdserverpb_MemberListRequest.self, Etcdserverpb_MemberListResponse.self),
            Method(.memberPromote, Etcdserverpb_MemberPromoteRequest.self, Etcdserverpb_MemberPromoteResponse.self),
            Method(.alarm, Etcdserverpb_AlarmRequest.self, Etcdserverpb_AlarmResponse.self),
            Method(.status, Etcdserverpb_StatusRequest.self, Etcdserverpb_StatusResponse.self),
            Method(.defragment, Etcdserverpb_DefragmentRequest.self, Etcdserverpb_DefragmentResponse.self),
            Method(.hash, Etcdserverpb_HashRequest.self, Etcdserverpb_HashResponse.self),
            Method(.hashKV, Etcdserverpb_HashKVRequest.self, Etcdserverpb_HashKVResponse.self),
            Method(.snapshot, Etcdserverpb_SnapshotRequest.self, Etcdserverpb_SnapshotResponse.self),
            Method(.moveLeader, Etcdserverpb_MoveLeaderRequest.self, Etcdserverpb_MoveLeaderResponse.self),
            Method(.downgrade, Etcdserverpb_DowngradeRequest.self, Etcdserverpb_DowngradeResponse.self),
            Method(.authEnable, Etcdserverpb_AuthEnableRequest.self, Etcdserverpb_AuthEnableResponse.self),
            Method(.authDisable, Etcdserverpb_AuthDisableRequest.self, Etcdserverpb_AuthDisableResponse.self),
            Method(.authStatus, Etcdserverpb_AuthStatusRequest.self, Etcdserverpb_AuthStatusResponse.self),
            Method(.authenticate, Etcdserverpb_AuthenticateRequest.self, Etcdserverpb_AuthenticateResponse.self),
            Method(.authUserAdd, Etcdserverpb_AuthUserAddRequest.self, Etcdserverpb_AuthUserAddResponse.self),
            Method(.authUserGet, Etcdserverpb_AuthUserGetRequest.self, Etcdserverpb_AuthUserGetResponse.self),
            Method(.authUserList, Etcdserverpb_AuthUserListRequest.self, Etcdserverpb_AuthUserListResponse.self),
            Method(.authUserDelete, Etcdserverpb_AuthUserDeleteRequest.self, Etcdserverpb_AuthUserDeleteResponse.self),
            Method(
                .authUserChangePassword, Etcdserverpb_AuthUserChangePasswordRequest.self,
                Etcdserverpb_AuthUserChangePasswordResponse.self),
            Method(
                .authUserGrantRole, Etcdserverpb_AuthUserGrantRoleRequest.self,
                Etcdserverpb_AuthUserGrantRoleResponse.self),
            Method(
                .authUserRevokeRole, Etcdserverpb_AuthUserRevokeRoleRequest.self,
                Etcdserverpb_AuthUserRevokeRoleResponse.self),
            Method(.authRoleAdd, Etcdserverpb_AuthRoleAddRequest.self, Etcdserverpb_AuthRoleAddResponse.self),
            Method(.authRoleGet, Etcdserverpb_AuthRoleGetRequest.self, Etcdserverpb_AuthRoleGetResponse.self),
            Method(.authRoleList, Etcdserverpb_AuthRoleListRequest.self, Etcdserverpb_AuthRoleListResponse.self),
            Method(.authRoleDelete, Etcdserverpb_AuthRoleDeleteRequest.self, Etcdserverpb_AuthRoleDeleteResponse.self),
            Method(
                .authRoleGrantPermission, Etcdserverpb_AuthRoleGrantPermissionRequest.self,
                Etcdserverpb_AuthRoleGrantPermissionResponse.self),
            Method(
                .authRoleRevokePermission, Etcdserverpb_AuthRoleRevokePermissionRequest.self,
                Etcdserverpb_AuthRoleRevokePermissionResponse.self),
            Method(.lock, V3lockpb_LockRequest.self, V3lockpb_LockResponse.self),
            Method(.unlock, V3lockpb_UnlockRequest.self, V3lockpb_UnlockResponse.self),
            Method(.electionCampaign, V3electionpb_CampaignRequest.self, V3electionpb_CampaignResponse.self),
            Method(.electionProclaim, V3electionpb_ProclaimRequest.self, V3electionpb_ProclaimResponse.self),
            Method(.electionLeader, V3electionpb_LeaderRequest.self, V3electionpb_LeaderResponse.self),
            Method(.electionObserve, V3electionpb_LeaderRequest.self, V3electionpb_LeaderResponse.self),
            Method(.electionResign, V3electionpb_ResignRequest.self, V3electionpb_ResignResponse.self),
            Method(.healthCheck, Grpc_Health_V1_HealthCheckRequest.self, Grpc_Health_V1_HealthCheckResponse.self),
            Method(.healthWatch, Grpc_Health_V1_HealthCheckRequest.self, Grpc_Health_V1_HealthCheckResponse.self),
        ]

        // No server implements these methods. Cases use them to check the error for an unknown method or service.
        methods += ["/etcdserverpb.KV/NoSuchMethod", "/etcdserverpb.NoSuchService/Range"].map { path in
            Method(
                String(path.split(separator: ".")[1]), RPCPath(immortal: path), Etcdserverpb_RangeRequest.self,
                Etcdserverpb_RangeResponse.self)
        }
        return Dictionary(uniqueKeysWithValues: methods.map { ($0.name, $0) })
    }()
}

extension Value {
    static func decode(base64 text: String) -> [UInt8] {
        Array(Data(base64Encoded: text) ?? Data())
    }
}
