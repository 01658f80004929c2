/// A deliberate mistake in the handling of requests. Only the simulator sets one, to prove that its checkers find it.
package enum RequestFault: Sendable {
    /// A request that timed out gets an error that claims the request had no effect.
    case timeoutAsRefusal
    /// A linearizable read is answered from the published view, without a read index.
    case readWithoutIndex
    /// A membership change is sent to the leader again after the connection broke.
    case repeatedChange
    /// A leader renews leases without a proof that it still leads.
    case unconfirmedRenewal
    /// An event loop overlooks the newest change of users and roles.
    case stalePermissions
    /// A member serves clients before it has applied the entries from before its start.
    case servesEarly
}
