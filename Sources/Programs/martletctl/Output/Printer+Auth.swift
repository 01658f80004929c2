import MartletClient
import MartletEtcdAPI
import MartletPrimitives
import MartletToolSupport
import SwiftProtobuf

/// Responses of `etcdserverpb.Auth`.
extension Printer {
    /// Prints the response to an auth change. Such a response contains only a header.
    func change(
        _ response: some Message, _ header: Etcdserverpb_ResponseHeader, _ words: String
    ) throws(CommandError) -> [UInt8] {
        try print(
            response, simple: { $0.line(words) }, json: { $0.object { $0.header(header) } },
            fields: { $0.header(header) })
    }

    func authStatus(_ response: Etcdserverpb_AuthStatusResponse) throws(CommandError) -> [UInt8] {
        try print(
            response,
            simple: { text in
                text.line("Authentication Status: \(response.enabled)")
                text.line("AuthRevision: \(response.authRevision)")
            },
            json: { json in
                json.object { json in
                    json.header(response.header)
                    json.field("enabled", unlessFalse: response.enabled)
                    json.field("authRevision", unlessZero: response.authRevision)
                }
            })
    }

    /// Prints the response of `user get`.
    func user(_ response: Etcdserverpb_AuthUserGetResponse, name: String) throws(CommandError) -> [UInt8] {
        try print(
            response,
            simple: { text in
                text.line("User: \(name)")
                text.line((["Roles:"] + response.roles).joined(separator: " "))
            },
            json: { json in
                json.object { json in
                    json.header(response.header)
                    json.field("roles", unlessEmpty: response.roles)
                }
            })
    }

    func userList(_ response: Etcdserverpb_AuthUserListResponse) throws(CommandError) -> [UInt8] {
        try print(
            response, simple: { text in for user in response.users { text.line(user) } },
            json: { json in
                json.object { json in
                    json.header(response.header)
                    json.field("users", unlessEmpty: response.users)
                }
            })
    }

    func roleList(_ response: Etcdserverpb_AuthRoleListResponse) throws(CommandError) -> [UInt8] {
        try print(
            response, simple: { text in for role in response.roles { text.line(role) } },
            json: { json in
                json.object { json in
                    json.header(response.header)
                    json.field("roles", unlessEmpty: response.roles)
                }
            },
            fields: { text in
                text.header(response.header)
                text.line((["\"Roles\" :"] + response.roles.map { GoText.quoted($0) }).joined(separator: " "))
            })
    }

    /// Prints the response of `role get`.
    func role(_ response: Etcdserverpb_AuthRoleGetResponse, name: String) throws(CommandError) -> [UInt8] {
        try print(
            response,
            simple: { text in
                text.line("Role \(name)")
                text.line("KV Read:")
                for permission in response.perm where permission.permType != .write {
                    text.line(raw: range(permission))
                }
                text.line("KV Write:")
                for permission in response.perm where permission.permType != .read { text.line(raw: range(permission)) }
            },
            json: { json in
                json.object { json in
                    json.header(response.header)
                    guard !response.perm.isEmpty else { return }
                    json.field(
                        "perm",
                        array: { json in
                            for permission in response.perm {
                                json.object { json in
                                    json.field("permType", unlessZero: permission.permType.rawValue)
                                    json.field("key", unlessEmpty: permission.key)
                                    json.field("range_end", unlessEmpty: permission.rangeEnd)
                                }
                            }
                        })
                }
            },
            fields: { text in
                text.header(response.header)
                for permission in response.perm {
                    text.line("\"PermType\" :  \("\(permission.permType)".uppercased())")
                    text.field("Key", quoted: permission.key)
                    text.field("RangeEnd", quoted: permission.rangeEnd)
                }
            })
    }

    /// A permission's range in etcdctl's form: a key, `[a, b)`, `[a, b) (prefix a)`, or `[a, <open ended>`.
    private func range(_ permission: Authpb_Permission) -> [UInt8] {
        let key = Array(permission.key)
        let end = Array(permission.rangeEnd)
        if end.isEmpty { return Array("\t".utf8) + key }
        var line = Self.range(key, end)
        if !key.isEmpty, KeyRange.prefixEnd(key) == end { line += Array(" (prefix ".utf8) + key + Array(")".utf8) }
        return Array("\t".utf8) + line
    }

    static func range(_ key: [UInt8], _ end: [UInt8]) -> [UInt8] {
        Array("[".utf8) + key + (end == [0] ? Array(", <open ended>".utf8) : Array(", ".utf8) + end + Array(")".utf8))
    }
}
