import MartletTransport
import NIOCore

/// The connections that a `PeerLink` has lent to its member or borrowed from it. Members lend connections when only one
/// of the two can dial the other.
///
/// `@unchecked Sendable`: only the link's event loop uses the object.
final class ConnectionLoans: @unchecked Sendable {
    /// A link dials once more before it uses a lent connection, and waits this long for the result.
    static let lastDialTime = TimeAmount.milliseconds(300)
    private static let redialInterval = TimeAmount.seconds(30)

    /// Unused connections that the member has lent.
    private var borrowed: [PeerConnection] = []
    /// The connections lent to the member, by number. The value is nil while a connection is being opened, and
    /// permanently when the member does not support lent connections.
    private var lendings: [Int: Lending?] = [:]
    private var lendingsBegun = 0
    /// The time since which the peer has been reachable without dialling this member; nil once it has dialled.
    private var missedSince: NIODeadline?
    private var nextRedial = NIODeadline.distantPast

    /// Keeps a connection of the member until it is taken or closed.
    func borrow(_ connection: PeerConnection, on eventLoop: any EventLoop) {
        borrowed.append(connection)
        connection.channel.closed.hop(to: eventLoop).whenComplete { _ in
            self.borrowed.removeAll { $0 === connection }
        }
    }

    func takeBorrowed() -> PeerConnection? { borrowed.popLast() }

    /// Lends two connections, one for messages and one for a snapshot, as long as the member does not dial this one.
    ///
    /// - Parameter url: nil if the link itself uses a borrowed connection.
    func lend(for link: PeerLink, reachedAt url: ServerURL?) {
        let core = link.core
        let now = NIODeadline.now()
        if core.isDialled(by: link.member) {
            missedSince = nil
            return endLendings()
        }

        let since = missedSince ?? now
        missedSince = since

        // The delegate is asked during the delay too, because it may need a round trip to decide.
        guard let url, core.delegate?.mayLend(to: link.member) == true else { return }
        guard now - since >= core.limits.lendDelay, let server = core.server.current else { return }

        while lendings.count < 2 {
            lendingsBegun += 1
            let number = lendingsBegun
            lendings[number] = .some(nil)
            core.dialer.dial(link.member, at: url, on: link.eventLoop) { result in
                guard case .success(let connection) = result, !link.isStopped else {
                    if case .success(let connection) = result { connection.close() }
                    self.lendings[number] = nil
                    return
                }

                let lending = Lending(connection) { status in
                    // A member that does not support lent connections is not asked again.
                    self.lendings[number] = status.code == .unimplemented ? .some(nil) : nil
                }
                self.lendings[number] = lending
                lending.begin(link, server)
            }
        }
    }

    /// Periodically dials the member, to replace the borrowed connection. Passes each new connection to `use` if the
    /// member responds to a probe on it.
    func redial(for link: PeerLink, use: @escaping @Sendable (PeerConnection) -> Void) {
        guard .now() >= nextRedial else { return }
        nextRedial = .now() + Self.redialInterval

        for url in link.urls {
            link.core.dialer.dial(link.member, at: url, on: link.eventLoop) { result in
                guard case .success(let connection) = result else { return }
                link.sendProbe(over: connection) { $0.status.isOK ? use(connection) : connection.close() }
            }
        }
    }

    /// Lets the next `redial` dial at once.
    func hastenRedial() { nextRedial = .distantPast }

    func endAll() {
        for connection in borrowed { connection.close() }
        borrowed = []
        endLendings()
    }

    private func endLendings() {
        for case let lending? in lendings.values { lending.end() }
    }
}
