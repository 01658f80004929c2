import Foundation
import MartletClient
import MartletEtcdAPI
import MartletPrimitives
import MartletTestSupport
import SwiftProtobuf

/// Makes random calls as random users to one server, and returns the responses as comparable text.
///
/// Omits requests that etcd 3.5.1 allows but later versions refuse: permissions with empty ranges, and unauthenticated
/// lease and member queries.
struct AuthHistory {
    private static let users = ["root", "ann", "bob", "eve"]
    private static let roles = ["root", "r1", "r2", "r3"]
    private static let keys = ["a", "b", "c", "d", "e"]

    private var random: PRNG
    private let clients: [String: EtcdClient]

    init(seed: UInt64, server: TestServer) throws {
        random = PRNG(seed: seed)
        var clients = ["": try server.client()]
        for user in Self.users { clients[user] = try server.client(user: user, password: "pw-" + user) }
        self.clients = clients
    }

    func close() async { for client in clients.values { await client.close() } }

    private mutating func number(below limit: Int) -> Int { Int(random.next() % UInt64(limit)) }
    private mutating func pick(_ names: [String]) -> String { names[number(below: names.count)] }

    /// Root makes half of the calls, so that users, roles and keys exist for the permission checks.
    private mutating func caller() -> (name: String, client: EtcdClient) {
        let name = number(below: 2) == 0 ? "root" : pick(Self.users + [""])
        return (name, clients[name]!)
    }

    private mutating func range() -> (key: Data, end: Data) {
        let start = number(below: Self.keys.count)
        let end = number(below: Self.keys.count)
        let key = Data(Self.keys[start].utf8)
        if start < end { return (key, Data(Self.keys[end].utf8)) }
        return (key, number(below: 4) == 0 ? Data([0]) : Data())
    }

    /// Makes the next call. Use the same seed for both servers, so that they get the same calls.
    mutating func next() async -> String {
        let (user, client) = caller()
        let kind = number(below: 22)
        let name = pick(Self.users)
        let role = pick(Self.roles)
        let range = range()
        let flag = number(below: 2) == 0
        let other = number(below: 3)
        let call = "\(user): call \(kind) \(name) \(role) \(range.key)..\(range.end) \(flag) \(other)"

        let answer = await answer {
            switch kind {
            case 0: return try await Self.addUser(client, name, hasNoPassword: other == 0 && name != "root")
            case 1: return try await client.userDelete(.with { $0.name = name })
            case 2, 3: return try await client.userGrantRole(.with { ($0.user, $0.role) = (name, role) })
            case 4: return try await client.userRevokeRole(.with { ($0.name, $0.role) = (name, role) })
            case 5: return try await client.roleAdd(.with { $0.name = role })
            case 6: return try await client.roleDelete(.with { $0.role = role })
            case 7, 8, 9:
                return try await client.roleGrantPermission(
                    .with {
                        $0.name = role
                        $0.perm = .with { ($0.key, $0.rangeEnd) = range }
                        $0.perm.permType = Authpb_Permission.TypeEnum(rawValue: other) ?? .read
                    })
            case 10:
                return try await client.roleRevokePermission(
                    .with { ($0.role, $0.key, $0.rangeEnd) = (role, range.key, range.end) })
            case 11: return try await client.userGet(.with { $0.name = name })
            // Since 3.6, etcd shows the role root with its true permission.
            case 12: return try await client.roleGet(.with { $0.role = role == "root" ? "r1" : role })
            case 13: return flag ? try await client.userList() : try await client.roleList()
            case 14:
                return try await client.userChangePassword(.with { ($0.name, $0.password) = (name, "pw-" + name) })
            case 15: return other == 0 ? try await client.authDisable() : try await client.authEnable()
            case 16, 17:
                return try await client.put(
                    .with { ($0.key, $0.value, $0.prevKv) = (range.key, Data(name.utf8), flag) })
            case 18: return try await client.range(.with { ($0.key, $0.rangeEnd) = range })
            case 19:
                return try await client.deleteRange(
                    .with { ($0.key, $0.rangeEnd, $0.prevKv) = (range.key, range.end, flag) })
            default: return try await client.txn(Self.transaction(range, writes: flag, branch: other))
            }
        }

        return call + " -> " + answer
    }

    private static func addUser(
        _ client: EtcdClient, _ name: String, hasNoPassword: Bool
    ) async throws(ClientError) -> any Message {
        try await client.userAdd(
            .with {
                $0.name = name
                $0.password = "pw-" + name
                $0.options.noPassword = hasNoPassword
            })
    }

    /// Builds a transaction with one operation. The operation may be in the branch that does not run, or in a nested
    /// transaction.
    private static func transaction(
        _ range: (key: Data, end: Data), writes: Bool, branch: Int
    ) -> Etcdserverpb_TxnRequest {
        let operation = Etcdserverpb_RequestOp.with { operation in
            if writes {
                operation.requestPut = .with { ($0.key, $0.value) = (range.key, Data("t".utf8)) }
            } else {
                operation.requestRange = .with { ($0.key, $0.rangeEnd) = range }
            }
        }

        return .with { request in
            switch branch {
            case 0: request.success = [operation]
            case 1: request.failure = [operation]
            default:
                request.success = [.with { $0.requestTxn = .with { $0.failure = [operation] } }]
                request.compare = [Etcdserverpb_Compare.with { $0.key = range.key }]
            }
        }
    }

    private func answer(_ body: () async throws -> any Message) async -> String {
        do {
            let text = try await body().textFormatString()
            // Removes the IDs and the term, which differ between servers. The revision must match, so it stays.
            return text.replacing(/(cluster_id|member_id|raft_term): \d+/, with: "").split { $0.isWhitespace }
                .joined(separator: " ")
        } catch let error as ClientError {
            return "\(error.code) \(error.message)"
        } catch {
            return "\(error)"
        }
    }
}
