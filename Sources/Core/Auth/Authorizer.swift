package import MartletPrimitives
import MartletWire

/// The user behind a request.
package struct Caller: Sendable, Hashable {
    package var name: Bytes
    /// The auth revision that the user's token was made at, or checked at; 0 without a user.
    package var revision: UInt64

    package init(name: Bytes, revision: UInt64) {
        self.name = name
        self.revision = revision
    }

    /// A request without a token.
    package static let anonymous = Caller(name: Bytes(), revision: 0)
    /// The cluster itself, which revokes expired leases. This caller may do everything, at any auth revision.
    package static let cluster = Caller(name: AuthTable.root, revision: .max)
}

/// Checks permissions against one state of the table. Use it only while authentication is enabled.
///
/// The permissions of a user are merged at the first check, and kept until the table changes. Owner: one thread.
package struct Authorizer {
    /// The permissions of one user.
    private struct Access {
        var isRoot: Bool
        var readable: KeyRanges
        var writable: KeyRanges
    }

    private static let leaseWritersMax = 4096

    package private(set) var table: AuthTable
    private var accesses: [Bytes: Access] = [:]
    /// For some leases, a user that may write all their keys.
    private var leaseWriters: [Int64: Bytes] = [:]
    /// The result of the last lookup in `accesses`. Comparing a name is cheaper than hashing it.
    private var last: (name: Bytes, access: Access)?

    package init(_ table: AuthTable) { self.table = table }

    /// Replaces the table.
    package mutating func adopt(_ table: AuthTable) {
        if table.revision != self.table.revision { forget() }
        self.table = table
    }

    /// Applies a change to the table. A refused change leaves the table as it was.
    package mutating func change<E: Error>(_ body: (inout AuthTable) throws(E) -> Void) throws(E) {
        let before = table.revision
        try body(&table)
        if table.revision != before { forget() }
    }

    /// Discards everything that was derived from the table.
    private mutating func forget() {
        accesses = [:]
        last = nil
        leaseWriters = [:]
    }

    /// Checks that `caller` may read all keys of a range, given as in requests.
    package mutating func checkRead(
        _ caller: Caller, key: UnsafeRawBufferPointer, end: UnsafeRawBufferPointer = .empty
    ) throws(AuthError) {
        let access = try access(of: caller)
        if !access.isRoot, !access.readable.contains(key: key, end: end) { throw .permissionDenied }
    }

    /// The disjoint ranges that `caller` may read, ascending; nil with the role `root`. An open range has no end.
    package mutating func readableRanges(of caller: Caller) throws(AuthError) -> [(start: Bytes, end: Bytes?)]? {
        let access = try access(of: caller)
        return access.isRoot ? nil : access.readable.bounds
    }

    /// Checks that `caller` may change all keys of a range, given as in requests.
    package mutating func checkWrite(
        _ caller: Caller, key: UnsafeRawBufferPointer, end: UnsafeRawBufferPointer = .empty
    ) throws(AuthError) {
        let access = try access(of: caller)
        if !access.isRoot, !access.writable.contains(key: key, end: end) { throw .permissionDenied }
    }

    /// Checks that `caller` may change the keys of a lease, to which it attaches a key that `checkWrite` has allowed.
    ///
    /// The keys are not read again until another user attaches a key to the lease, or the cache is cleared. So every
    /// attachment must pass through this check.
    package mutating func checkAttaching(
        _ caller: Caller, to lease: Int64, keys: () -> [Bytes]
    ) throws(AuthError) {
        if leaseWriters[lease] == caller.name { return }
        leaseWriters[lease] = nil
        if try access(of: caller).isRoot { return }

        for key in keys() {
            try key.withUnsafeBytes { (key) throws(AuthError) in try checkWrite(caller, key: key) }
        }

        if leaseWriters.count >= Self.leaseWritersMax { leaseWriters = [:] }
        leaseWriters[lease] = caller.name
    }

    /// Checks that `caller` has the role `root`. As in etcd, the token's auth revision may be outdated.
    package func checkRoot(_ caller: Caller) throws(AuthError) {
        if caller.name.isEmpty { throw .userEmpty }
        guard let isRoot = table.isRoot(caller.name) else { throw .userNotFound }
        if !isRoot { throw .permissionDenied }
    }

    private mutating func access(of caller: Caller) throws(AuthError) -> Access {
        if caller.revision == 0 { throw .userEmpty }
        if caller.revision < table.revision { throw .oldRevision }

        if let last, last.name == caller.name { return last.access }
        if let known = accesses[caller.name] {
            last = (caller.name, known)
            return known
        }

        guard let isRoot = table.isRoot(caller.name) else { throw .permissionDenied }
        let roles = isRoot ? [] : table.user(caller.name)?.roles ?? []
        let permissions = roles.compactMap(table.role).flatMap(\.permissions)
        let access = Access(
            isRoot: isRoot,
            readable: KeyRanges(
                permissions.filter { $0.type == AuthPermission.read || $0.type == AuthPermission.readWrite }),
            writable: KeyRanges(
                permissions.filter { $0.type == AuthPermission.write || $0.type == AuthPermission.readWrite }))

        accesses[caller.name] = access
        return access
    }
}
