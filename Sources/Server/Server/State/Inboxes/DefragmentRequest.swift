package import MartletMemberCore

/// A call that waits until disk space has been returned to the file system.
package struct DefragmentRequest: Sendable {
    /// Receives the result, or nil if the server stops. Called once, on the backend thread.
    package let respond: @Sendable (SpaceReturned?) -> Void

    package init(respond: @escaping @Sendable (SpaceReturned?) -> Void) { self.respond = respond }
}
