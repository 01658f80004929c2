package import MartletAuth
package import MartletPrimitives
package import MartletStateMachine
import Synchronization

/// Checks permissions on an event loop, with a copy of the users and roles that follows the published ones. Writes are
/// checked when they are applied (`StateMachine.authorize`). Owner: the event loop.
package struct LoopPermissions {
    private let auth: PublishedAuth
    private var authorizer: Authorizer

    package init(_ auth: PublishedAuth) {
        self.auth = auth
        authorizer = Authorizer(auth.table)
    }

    /// The newest state of users and roles that this member has applied.
    package mutating func table() -> AuthTable {
        refresh()
        return authorizer.table
    }

    /// A user whose identity needs no token, such as the name in a certificate. `.anonymous` without authentication.
    package func caller(named name: Bytes) -> Caller {
        guard auth.isEnabled.load(ordering: .acquiring) else { return .anonymous }
        return Caller(name: name, revision: auth.revision.load(ordering: .acquiring))
    }

    package mutating func checkRoot(_ caller: Caller) throws(RequestError) {
        refresh()
        do throws(AuthError) { try authorizer.checkRoot(caller) } catch { throw .auth(error) }
    }

    /// Returns the auth revision that allows the read.
    package mutating func checkRead(
        _ caller: Caller, key: UnsafeRawBufferPointer, end: UnsafeRawBufferPointer
    ) throws(RequestError) -> UInt64 {
        refresh()
        do throws(AuthError) { try authorizer.checkRead(caller, key: key, end: end) } catch { throw .auth(error) }
        return authorizer.table.revision
    }

    package mutating func checkWrite(_ caller: Caller, key: UnsafeRawBufferPointer) throws(RequestError) {
        refresh()
        do throws(AuthError) { try authorizer.checkWrite(caller, key: key) } catch { throw .auth(error) }
    }

    private mutating func refresh() {
        // Enabling authentication does not raise the revision. The checks here do not use the copy's `isEnabled`.
        let revision = auth.revision.load(ordering: .acquiring)
        guard revision != authorizer.table.revision else { return }
        authorizer.adopt(auth.table)
    }
}
