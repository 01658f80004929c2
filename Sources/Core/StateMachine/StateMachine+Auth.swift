import MartletAuth
import MartletMVCC
import MartletPrimitives
import MartletWire

/// Users, roles and tokens: changed through the log, and stored with the entry that changed them.
extension StateMachine {
    /// The users and roles that the store holds.
    ///
    /// - Throws: `.unreadable`.
    static func authTable(in store: Store) throws(StateMachineError) -> AuthTable {
        var records: [AuthTable.Record] = []
        if let value = store.meta(MetaKeys.authEnabled) {
            records.append(.isEnabled(value.array == [1]))
        }
        if let value = store.meta(MetaKeys.authRevision) {
            guard let revision = MetaKeys.parseBigEndian(value) else {
                throw .unreadable(key: MetaKeys.authRevision, detail: "its value is not a revision")
            }
            records.append(.revision(revision))
        }

        for prefix in [MetaKeys.authUserPrefix, MetaKeys.authRolePrefix] {
            for (key, value) in store.metaEntries(prefix: prefix) {
                guard let number = MetaKeys.parseNumber(key, after: prefix) else {
                    throw .unreadable(key: key, detail: "its key contains no number")
                }

                do throws(WireError) {
                    records.append(
                        try value.withUnsafeBytes { (bytes) throws(WireError) -> AuthTable.Record in
                            prefix == MetaKeys.authUserPrefix
                                ? .user(number, try StoredUser(decoding: bytes))
                                : .role(number, try StoredRole(decoding: bytes))
                        })
                } catch {
                    throw .unreadable(key: key, detail: "\(error)")
                }
            }
        }

        return AuthTable(stored: records)
    }

    /// Runs a request of `etcdserverpb.Auth`. While authentication is enabled, all but `Authenticate` need the role
    /// `root`.
    func changeAuth(
        _ fieldNumber: UInt32, _ bytes: UnsafeRawBufferPointer, by caller: Caller, now: UInt64
    ) throws(ApplyFailure) -> Bytes {
        if fieldNumber == InternalRaftRequest.FieldNumber.authenticate { return try authenticate(bytes, now: now) }

        if authorizer.table.isEnabled {
            try permitting { () throws(AuthError) in try authorizer.checkRoot(caller) }
        }

        try authorizer.change { (table) throws(ApplyFailure) in
            try change(&table, fieldNumber, bytes)
            for record in table.takeChanges() { persist(record) }
        }

        auth.publish(authorizer.table)
        return HeaderResponse(header: header(revision: store.currentRevision)).encoded()
    }

    private func change(
        _ table: inout AuthTable, _ fieldNumber: UInt32, _ bytes: UnsafeRawBufferPointer
    ) throws(ApplyFailure) {
        typealias Field = InternalRaftRequest.FieldNumber
        switch fieldNumber {
        case Field.authEnable: try permitting { () throws(AuthError) in try table.enable() }
        case Field.authDisable:
            table.disable()
            auth.tokens.removeAll()
        case Field.authUserAdd, Field.authUserChangePassword:
            try changePassword(&table, bytes, addsUser: fieldNumber == Field.authUserAdd)
        case Field.authRoleGrantPermission:
            let request = try decoding { () throws(WireError) in try AuthGrantPermissionRequest(decoding: bytes) }
            try permitting { () throws(AuthError) in try table.grant(request.permission, to: request.role) }
        case Field.authRoleRevokePermission:
            let request = try decoding { () throws(WireError) in try AuthRevokePermissionRequest(decoding: bytes) }
            try permitting { () throws(AuthError) in
                try table.revokePermission(key: request.key, rangeEnd: request.rangeEnd, from: request.role)
            }
        case Field.authUserDelete, Field.authUserGrantRole, Field.authUserRevokeRole, Field.authRoleAdd,
            Field.authRoleDelete:
            let names = try decoding { () throws(WireError) in try AuthNamesRequest(decoding: bytes) }
            try changeNamed(&table, fieldNumber, names)
        default: throw .refused(.malformed)
        }
    }

    private func changeNamed(
        _ table: inout AuthTable, _ fieldNumber: UInt32, _ names: AuthNamesRequest
    ) throws(ApplyFailure) {
        typealias Field = InternalRaftRequest.FieldNumber
        try permitting { () throws(AuthError) in
            switch fieldNumber {
            case Field.authUserDelete:
                try table.deleteUser(names.first)
                auth.tokens.removeAll(of: names.first)
            case Field.authUserGrantRole: try table.grant(role: names.second, to: names.first)
            case Field.authUserRevokeRole: try table.revoke(role: names.second, from: names.first)
            case Field.authRoleAdd: try table.addRole(names.first)
            case Field.authRoleDelete: try table.deleteRole(names.first)
            // `change` passes no other request.
            default: throw .invalidManagement
            }
        }
    }

    /// Adds a user or changes a password. The member that received the request has already hashed the password.
    private func changePassword(
        _ table: inout AuthTable, _ bytes: UnsafeRawBufferPointer, addsUser: Bool
    ) throws(ApplyFailure) {
        let request = try decoding { () throws(WireError) in
            try AuthPasswordRequest(decoding: bytes, addsUser: addsUser)
        }
        guard let hash = Base64.standard.decode(request.hashedPassword.array).map({ Bytes($0) }) else {
            throw .refused(.auth(.passwordNotExpected))
        }

        try permitting { () throws(AuthError) in
            if addsUser {
                try table.addUser(request.name, password: hash, hasNoPassword: request.hasNoPassword)
            } else {
                try table.changePassword(of: request.name, to: hash)
                auth.tokens.removeAll(of: request.name)
            }
        }
    }

    /// Gives a user a token. The member that received the request has checked the password.
    private func authenticate(_ bytes: UnsafeRawBufferPointer, now: UInt64) throws(ApplyFailure) -> Bytes {
        let request = try decoding { () throws(WireError) in try AuthenticateRequest(decoding: bytes) }
        guard authorizer.table.isEnabled else { throw .refused(.auth(.notEnabled)) }
        guard let user = authorizer.table.user(request.name), !user.options.hasNoPassword, !request.simpleToken.isEmpty
        else {
            throw .refused(.auth(.authenticationFailed))
        }

        // The token contains this entry's index. A member rejects it as unknown only after applying that index.
        let index = store.appliedIndex.rawValue + 1
        let token = Bytes(request.simpleToken.array + Array(".\(index)".utf8))
        auth.tokens.add(token, of: request.name, now: now)
        return AuthenticateResponse(header: header(revision: store.currentRevision), token: token).encoded()
    }

    private func persist(_ record: AuthTable.Record) {
        switch record {
        case .isEnabled(let value): store.setMeta(MetaKeys.authEnabled, Bytes([value ? 1 : 0]))
        case .revision(let value): store.setMeta(MetaKeys.authRevision, Bytes(MetaKeys.bigEndian(value)))
        case .user(let number, let user): store.setMeta(MetaKeys.authUser(number), user?.encoded())
        case .role(let number, let role): store.setMeta(MetaKeys.authRole(number), role?.encoded())
        }
    }
}

/// Runs a check or a change that may refuse the request.
func permitting<T>(_ body: () throws(AuthError) -> T) throws(ApplyFailure) -> T {
    do throws(AuthError) {
        return try body()
    } catch {
        throw .refused(.auth(error))
    }
}
