import MartletAuth
import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletTransport
import MartletTransportSecurity
import MartletWire
import Synchronization

/// The user of a call that the server makes by itself (`LocalCall.principal`).
enum Principal {
    /// A user who was identified earlier, and whose token may have expired since. Its current permissions apply.
    case user(Bytes)
    /// The server, which may do everything.
    case server
}

/// Identifies the users of one event loop's calls, and checks their permissions.
///
/// Without authentication a call costs one check of `isEnabled`. Writes are checked when they are applied
/// (`StateMachine.authorize`). Owner: the event loop.
final class Authorization {
    /// Proof that a read was allowed, to be confirmed when its revision is known.
    struct ReadPermit {
        /// The auth revision that allowed the read; 0 without authentication.
        fileprivate let revision: UInt64
    }

    private let auth: PublishedAuth
    private let tokens: TokenKind
    private let acceptsCertificates: Bool
    private let applied: AppliedStatus
    private let clock = SystemClock()
    private var permissions: LoopPermissions
    private var knownJWTs = KnownJWTs()

    /// - Parameter acceptsCertificates: `--client-cert-auth`. The certificate names the user of a call without a token.
    init(auth: PublishedAuth, tokens: TokenKind, acceptsCertificates: Bool, applied: AppliedStatus) {
        self.auth = auth
        self.tokens = tokens
        self.acceptsCertificates = acceptsCertificates
        self.applied = applied
        permissions = LoopPermissions(auth)
    }

    var isEnabled: Bool { auth.isEnabled.load(ordering: .relaxed) }

    /// The newest state of users and roles that this member has applied.
    var table: AuthTable { permissions.table() }

    // MARK: Users

    /// The user of a call. `.anonymous` without authentication, and for a call that names no user.
    ///
    /// - Throws: `.auth(.invalidToken)`.
    func caller(of call: RPCCall) throws(RequestError) -> Caller {
        guard isEnabled else { return .anonymous }

        if let token = Self.token(of: call) { return try caller(withToken: token) }
        if let principal = call.principal as? Principal {
            guard case .user(let name) = principal else { return .cluster }
            return permissions.caller(named: name)
        }

        // The gateway's own certificate must not count as its client's. Source: etcd.
        return call.metadata("grpcgateway-accept") == nil ? caller(certifiedBy: call.connection) : .anonymous
    }

    /// The user of a call that may last longer than its token; nil if the call has no user.
    func principal(of call: RPCCall) -> Principal? {
        guard let caller = try? caller(of: call), caller != .anonymous else { return nil }
        return .user(caller.name)
    }

    /// The user of a request to the console. Called while authentication is enabled.
    func caller(of request: HTTPRequest) throws(RequestError) -> Caller {
        guard let header = request.header("authorization") else { return caller(certifiedBy: request.connection) }
        return try Bytes(utf8: header).withUnsafeBytes { (text) throws(RequestError) in
            try caller(withToken: Self.withoutScheme(text))
        }
    }

    private func caller(withToken token: UnsafeRawBufferPointer) throws(RequestError) -> Caller {
        let revision = auth.revision.load(ordering: .acquiring)
        switch tokens {
        case .simple:
            guard let user = auth.tokens.user(of: Bytes(copying: token), now: clock.now()) else {
                throw .auth(.invalidToken)
            }
            return Caller(name: user, revision: revision)
        case .jwt(let tokens):
            guard let caller = knownJWTs.caller(of: token, tokens) else { throw .auth(.invalidToken) }
            return caller
        }
    }

    private func caller(certifiedBy connection: ConnectionInfo?) -> Caller {
        guard acceptsCertificates, let certificate = connection?.peerIdentity as? PeerCertificate else {
            return .anonymous
        }
        return permissions.caller(named: Bytes(utf8: certificate.commonName))
    }

    private static func token(of call: RPCCall) -> UnsafeRawBufferPointer? {
        (call.metadataBytes("token") ?? call.metadataBytes("authorization")).map(withoutScheme)
    }

    private static func withoutScheme(_ text: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        let prefix = "Bearer ".utf8
        return text.starts(with: prefix) ? UnsafeRawBufferPointer(rebasing: text[prefix.count...]) : text
    }

    /// Returns whether the call must wait, because this member has not yet applied the entry that created its token.
    func mustWait(_ call: RPCCall) -> Bool {
        guard case .simple = tokens, let token = Self.token(of: call) else { return false }

        // A simple token ends with a dot and the index of the log entry that created it.
        guard let point = token.lastIndex(of: UInt8(ascii: ".")) else { return false }

        var index: UInt64 = 0
        for digit in token[(point + 1)...] {
            guard (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(digit) else { return false }
            index = index &* 10 &+ UInt64(digit - UInt8(ascii: "0"))
        }
        return index > applied.appliedIndex.load(ordering: .acquiring)
    }

    // MARK: Permissions

    /// Checks the permissions that do not depend on keys. Called while authentication is enabled.
    func admit(_ call: RPCCall, to method: MartletWire.RPCMethod, _ message: UnsafeRawBufferPointer)
        throws(RequestError)
    {
        switch method {
        case .compact, .memberAdd, .memberRemove, .memberUpdate, .memberPromote, .defragment, .hash, .hashKV, .snapshot,
            .moveLeader, .downgrade:
            try requireRoot(call)
        case .alarm:
            let isQuery = (try? AlarmRequest(decoding: message))?.action == StateMachine.AlarmAction.get
            if isQuery { try requireUser(call) } else { try requireRoot(call) }
        case .status, .memberList, .leaseGrant, .leaseRevoke, .leaseTimeToLive, .leaseLeases, .leaseKeepAlive:
            try requireUser(call)
        default: break
        }
    }

    private func requireUser(_ call: RPCCall) throws(RequestError) {
        if try caller(of: call) == .anonymous { throw .auth(.userEmpty) }
    }

    /// Checks that the user of a call has the role `root`.
    func requireRoot(_ call: RPCCall) throws(RequestError) {
        let caller = try caller(of: call)
        try permissions.checkRoot(caller)
    }

    func isRoot(_ call: RPCCall) -> Bool { (try? requireRoot(call)) != nil }

    /// Checks that the user of a call may read a range. Call `confirm` once the revision of the read is chosen.
    func permitRead(
        _ call: RPCCall, key: UnsafeRawBufferPointer, end: UnsafeRawBufferPointer = .empty
    ) throws(RequestError) -> ReadPermit {
        guard isEnabled else { return ReadPermit(revision: 0) }
        let caller = try caller(of: call)
        return ReadPermit(revision: try permissions.checkRead(caller, key: key, end: end))
    }

    /// Checks that users and roles have not changed since `permitRead`.
    func confirm(_ permit: ReadPermit) throws(RequestError) {
        if isEnabled, auth.revision.load(ordering: .acquiring) != permit.revision { throw .auth(.oldRevision) }
    }

    /// Checks that the user of a call may change a key.
    func permitWrite(_ call: RPCCall, key: UnsafeRawBufferPointer) throws(RequestError) {
        let caller = try caller(of: call)
        try permissions.checkWrite(caller, key: key)
    }
}
