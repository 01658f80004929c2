import MartletAuth
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletWire
import NIOCore

/// `etcdserverpb.Auth`. Changes go through the log, and need the role `root` once authentication is enabled. Queries
/// are served from this member's state. Owner: the event loop.
final class AuthService {
    private let requests: LoopRequests
    private let authorization: Authorization
    private let tokens: TokenKind
    private let passwords: PasswordHasher
    private let queue = PasswordQueue()
    private let headers: ResponseHeaders

    init(
        requests: LoopRequests, authorization: Authorization, tokens: TokenKind, passwords: PasswordHasher,
        headers: ResponseHeaders
    ) {
        self.requests = requests
        self.authorization = authorization
        self.tokens = tokens
        self.passwords = passwords
        self.headers = headers
    }

    // MARK: Changes

    /// Proposes the client's request unchanged. Requests with a password use `hashAndPropose`.
    func change(_ call: RPCCall, _ method: MartletWire.RPCMethod, _ message: UnsafeRawBufferPointer) {
        typealias Field = InternalRaftRequest.FieldNumber
        let fieldNumber: UInt32 =
            switch method {
            case .authEnable: Field.authEnable
            case .authDisable: Field.authDisable
            case .authUserDelete: Field.authUserDelete
            case .authUserGrantRole: Field.authUserGrantRole
            case .authUserRevokeRole: Field.authUserRevokeRole
            case .authRoleAdd: Field.authRoleAdd
            case .authRoleDelete: Field.authRoleDelete
            case .authRoleGrantPermission: Field.authRoleGrantPermission
            case .authRoleRevokePermission: Field.authRoleRevokePermission
            default: invariantFailed("\(method) is no change of users and roles")
            }

        requests.propose(call, fieldNumber: fieldNumber, body: message)
    }

    func addUser(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        guard var request = try? AuthPasswordRequest(decoding: message, addsUser: true) else {
            return call.fail(RPCStatus(.malformed))
        }

        request.hashedPassword = Bytes()
        let mustHash = !request.hasNoPassword
        hashAndPropose(call, InternalRaftRequest.FieldNumber.authUserAdd, request, addsUser: true, mustHash: mustHash)
    }

    func changePassword(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        guard let request = try? AuthPasswordRequest(decoding: message, addsUser: false) else {
            return call.fail(RPCStatus(.malformed))
        }

        // As in etcd, a client may send a hash instead of a password.
        hashAndPropose(
            call, InternalRaftRequest.FieldNumber.authUserChangePassword, request, addsUser: false,
            mustHash: !request.password.isEmpty)
    }

    private func hashAndPropose(
        _ call: RPCCall, _ fieldNumber: UInt32, _ request: AuthPasswordRequest, addsUser: Bool, mustHash: Bool
    ) {
        let propose = { [requests] (request: AuthPasswordRequest) in
            request.encoded(addsUser: addsUser).withUnsafeBytes {
                requests.propose(call, fieldNumber: fieldNumber, body: $0)
            }
        }

        guard mustHash else { return propose(request) }
        guard request.password.count <= PasswordHasher.passwordBytesMax else {
            return call.fail(RPCStatus(.unknown, "bcrypt: password length exceeds 72 bytes"))
        }

        let hash = { [passwords, queue] in
            let password = request.password
            queue.run(for: call) {
                passwords.hash(password)
            } then: { hash in
                switch hash {
                case nil: call.fail(RPCStatus(.unknown, "bcrypt: a password cannot hold a zero byte"))
                case let hash?:
                    var request = request
                    request.hashedPassword = Bytes(Base64.standard.encode(hash.array))
                    propose(request)
                }
            }
        }

        // Hashing is expensive, so the permission is checked first.
        guard authorization.isEnabled else { return hash() }
        requests.linearize { [authorization] error in
            do throws(RequestError) {
                if let error { throw error }
                if authorization.isEnabled { try authorization.requireRoot(call) }
                hash()
            } catch {
                call.fail(RPCStatus(error))
            }
        }
    }

    // MARK: Queries

    func status(_ call: RPCCall) {
        respond(call) { [authorization, headers] _ throws(RequestError) in
            AuthStatusResponse(
                header: headers.current, isEnabled: authorization.isEnabled, authRevision: authorization.table.revision
            ).encoded()
        }
    }

    func users(_ call: RPCCall) {
        respond(call) { [authorization, headers] _ throws(RequestError) in
            if authorization.isEnabled { try authorization.requireRoot(call) }
            return AuthUserListResponse(header: headers.current, users: authorization.table.userNames).encoded()
        }
    }

    func roles(_ call: RPCCall) {
        respond(call) { [authorization, headers] _ throws(RequestError) in
            if authorization.isEnabled { try authorization.requireRoot(call) }
            return AuthRoleListResponse(header: headers.current, roles: authorization.table.roleNames).encoded()
        }
    }

    /// The roles of a user. Users may ask for their own.
    func user(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        guard let name = (try? AuthNamesRequest(decoding: message))?.first else {
            return call.fail(RPCStatus(.malformed))
        }

        respond(call) { [authorization, headers] caller throws(RequestError) in
            if authorization.isEnabled, caller.name != name { try authorization.requireRoot(call) }
            guard let user = authorization.table.user(name) else { throw .auth(.userNotFound) }
            return AuthUserGetResponse(header: headers.current, roles: user.roles).encoded()
        }
    }

    /// The permissions of a role. Users may ask for the roles that they have.
    func role(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        guard let name = (try? AuthNamesRequest(decoding: message))?.first else {
            return call.fail(RPCStatus(.malformed))
        }

        respond(call) { [authorization, headers] caller throws(RequestError) in
            let table = authorization.table
            if authorization.isEnabled, table.user(caller.name)?.roles.contains(name) != true {
                try authorization.requireRoot(call)
            }

            guard let role = table.role(name) else { throw .auth(.roleNotFound) }
            // The role `root` allows everything, whatever it was granted.
            let everything = AuthPermission(type: AuthPermission.readWrite, rangeEnd: Bytes([0]))
            return AuthRoleGetResponse(
                header: headers.current, permissions: name == AuthTable.root ? [everything] : role.permissions
            ).encoded()
        }
    }

    /// Responds linearizably: runs `body` once this member has applied all changes that were acknowledged before the
    /// call.
    private func respond(_ call: RPCCall, _ body: @escaping (Caller) throws(RequestError) -> Bytes) {
        requests.linearize { [authorization] error in
            do throws(RequestError) {
                if let error { throw error }
                call.reply(try body(try authorization.caller(of: call)))
            } catch {
                call.fail(RPCStatus(error))
            }
        }
    }

    // MARK: Tokens

    /// Checks a password, and gives the user a token.
    func authenticate(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        guard let request = try? AuthenticateRequest(decoding: message) else { return call.fail(RPCStatus(.malformed)) }
        authenticate(call, request)
    }

    private func authenticate(_ call: RPCCall, _ request: AuthenticateRequest) {
        requests.linearize { [self] error in
            do throws(RequestError) {
                if let error { throw error }
                guard authorization.isEnabled else { throw .auth(.notEnabled) }

                let table = authorization.table
                guard let user = table.user(request.name) else { throw .auth(.authenticationFailed) }
                if user.options.hasNoPassword { throw .auth(.passwordNotExpected) }

                let caller = Caller(name: user.name, revision: table.revision)
                queue.run(for: call) {
                    PasswordHasher.matches(request.password, user.password)
                } then: { [self] matches in
                    guard matches else { return call.fail(RPCStatus(.auth(.authenticationFailed))) }
                    giveToken(call, to: caller, request)
                }
            } catch {
                call.fail(RPCStatus(error))
            }
        }
    }

    private func giveToken(_ call: RPCCall, to caller: Caller, _ request: AuthenticateRequest) {
        guard case .jwt(let tokens) = self.tokens else { return giveSimpleToken(call, to: caller, request) }

        queue.run(for: call) {
            tokens.make(caller, now: Int64(WallClock.nanoseconds() / 1_000_000_000))
        } then: { [headers] token in
            switch token {
            case nil:
                call.fail(RPCStatus(.unknown, "auth: token signing attempted with verify-only key"))
            case let token?:
                call.reply(AuthenticateResponse(header: headers.current, token: token).encoded())
            }
        }
    }

    /// Proposes the token, so that every member knows it. The password stays out of the log.
    private func giveSimpleToken(_ call: RPCCall, to caller: Caller, _ request: AuthenticateRequest) {
        let letters = Array("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ".utf8)
        var random = SystemRandomNumberGenerator()
        let prefix = Bytes((0..<16).map { _ in letters.randomElement(using: &random)! })

        let proposal = AuthenticateRequest(name: caller.name, simpleToken: prefix)
        requests.propose(
            fieldNumber: InternalRaftRequest.FieldNumber.authenticate, body: proposal.encoded()
        ) { [self] result in
            switch result {
            case .failure(let error): call.fail(RPCStatus(error))
            case .success(let response):
                // The password may have been changed since it was checked.
                if authorization.table.revision != caller.revision, call.isLive { return authenticate(call, request) }
                call.reply(response)
            }
        }
    }
}
