import Logging
import MartletPrimitives
import MartletTransport
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix

/// The state shared by the links, incoming streams and snapshots of one network. Used by any thread. The lock of
/// `state` is never held while code of other types is called.
final class PeerCore: Sendable {
    private struct State {
        var delegate: (any PeerDelegate)?
        var links: [MemberID: PeerLink] = [:]
        /// Links to removed members that have not stopped yet.
        var retired: [PeerLink] = []
        /// The stream on which each member sends its raft messages to this one.
        var streams: [MemberID: MessageStream] = [:]
        /// This member's peer URLs as the cluster has them, separated by commas.
        var ownURLs = ""
        var hasHeardRemoval = false
        var isListening = false
        var isStopping = false
    }

    let configuration: PeerConfiguration
    let logger: Logger
    let dialer: PeerDialer
    /// Nil unless members are admitted by their keys.
    let keys: MemberKeys?
    /// Suppresses repeated log lines about the same failure of a peer.
    let reasons = ReasonLog()
    let server = StartedServer()
    /// The thread that produces the chunks of outgoing snapshots.
    let chunkThread = NIOThreadPool(numberOfThreads: 1)
    private let state: NIOLockedValueBox<State>

    init(configuration: PeerConfiguration, security: PeerSecurity, delegate: any PeerDelegate, logger: Logger) {
        self.configuration = configuration
        self.logger = logger
        keys = configuration.tls?.admitsByKey == true ? MemberKeys() : nil
        dialer = PeerDialer(
            security: security, limits: configuration.limits, localAddress: configuration.localAddress, keys: keys)
        state = NIOLockedValueBox(State(delegate: delegate))
    }

    var limits: PeerLimits { configuration.limits }

    /// Nil once the network has stopped.
    var delegate: (any PeerDelegate)? { state.withLockedValue { $0.delegate } }

    var isStopping: Bool { state.withLockedValue { $0.isStopping } }

    // MARK: Identity

    func setOwnURLs(_ urls: [String]) { state.withLockedValue { $0.ownURLs = urls.joined(separator: ",") } }

    /// The metadata of a call to `member`.
    func metadata(to member: MemberID) -> [(name: String, value: String)] {
        PeerProtocol.metadata(cluster: configuration.clusterID, from: configuration.memberID, to: member) + [
            ("\(PeerProtocol.Header.bootstrap)", (delegate?.bootstrap ?? 0).hex()),
            ("\(PeerProtocol.Header.urls)", state.withLockedValue { $0.ownURLs }),
        ]
    }

    /// Returns the refusal for a caller whose ID belongs to a removed member. IDs are derived from flags, so a caller
    /// with another bootstrap ID is a different member, and must not be told to stop.
    func removal(of call: RPCCall) -> RPCStatus {
        let theirs: UInt64 = PeerProtocol.number(call.metadata(PeerProtocol.Header.bootstrap)) ?? 0
        let ours: UInt64 = delegate?.bootstrap ?? 0
        let isOther: Bool = theirs != ours && theirs != 0 && ours != 0
        let text: String = isOther ? "the caller belongs to another founding of the cluster" : PeerProtocol.removedText
        return RPCStatus(.failedPrecondition, text)
    }

    // MARK: Links

    var links: [MemberID: PeerLink] { state.withLockedValue { $0.links } }

    func link(_ member: MemberID) -> PeerLink? { state.withLockedValue { $0.links[member] } }

    /// Calls `change` with the table of links, unless the network is stopping. `change` returns the links that it has
    /// removed.
    func changeLinks(_ change: (inout [MemberID: PeerLink]) -> [PeerLink]) {
        state.withLockedValue { state in
            if !state.isStopping { state.retired += change(&state.links) }
        }
    }

    /// True if links may connect. They wait until this member listens, so that a failure to listen is logged first.
    var isListening: Bool { state.withLockedValue { $0.isListening } }

    func beginListening() { state.withLockedValue { $0.isListening = true } }

    /// Called when a removed link has stopped.
    func forget(_ link: PeerLink) { state.withLockedValue { $0.retired.removeAll { $0 === link } } }

    // MARK: Incoming message streams

    /// Makes `stream` the message stream of its member, and returns the one it replaces. `accepted` is false when the
    /// network is stopping.
    func adopt(_ stream: MessageStream) -> (accepted: Bool, replaced: MessageStream?) {
        state.withLockedValue { state in
            if state.isStopping { return (false, nil) }
            return (true, state.streams.updateValue(stream, forKey: stream.member))
        }
    }

    /// Removes `stream`. Returns false when another stream of the member has already replaced it.
    @discardableResult
    func forget(_ stream: MessageStream) -> Bool {
        state.withLockedValue { state in
            guard state.streams[stream.member] === stream else { return false }
            state.streams[stream.member] = nil
            return true
        }
    }

    var streams: [MessageStream] { state.withLockedValue { Array($0.streams.values) } }

    func heardSince(_ member: MemberID) -> NIODeadline? { state.withLockedValue { $0.streams[member]?.beganAt } }

    /// Returns whether the member sends its messages on a connection that it has dialled, not on a lent one.
    func isDialled(by member: MemberID) -> Bool { state.withLockedValue { $0.streams[member]?.isDialled == true } }

    // MARK: Reports and log lines

    var hasHeardRemoval: Bool { state.withLockedValue { $0.hasHeardRemoval } }

    /// Called when another member says that this one was removed from the cluster. The delegate is told only once.
    func wasRemoved(saidBy member: MemberID) {
        // A removed member's claim is ignored, because two members that both ran `--force-new-cluster` have removed
        // each other. The link to a removed member stays open for a moment, so its claim can still arrive.
        guard self.delegate?.isRemoved(member) != true else { return }

        let delegate = state.withLockedValue { state -> (any PeerDelegate)? in
            if state.hasHeardRemoval { return nil }
            state.hasHeardRemoval = true
            return state.delegate
        }
        guard let delegate else { return }

        logger.error(
            "this member was removed from the cluster", metadata: ["said-by": "\(member)"])
        delegate.wasRemoved()
    }

    /// Logs that a caller was refused, unless the reason is the same as the last time.
    func logRefusal(_ who: String, address: SocketAddress?, _ reason: String) {
        let address = address.map { "\($0.ipAddress ?? "")" } ?? "unknown"
        guard reasons.shouldLog("from \(who) \(address)", reason) else { return }
        logger.warning(
            "refused a peer", metadata: ["peer": "\(who)", "address": "\(address)", "reason": "\(reason)"])
    }

    /// Logs a connection rejected by TLS or by `ClientCertificateCheck`, with etcd's message and fields, unless the
    /// reason is the same as the last time.
    func logRejection(_ address: SocketAddress?, _ reason: String) {
        let host = address.map { $0.ipAddress ?? "" } ?? "unknown"
        guard reasons.shouldLog("from unknown \(host)", reason) else { return }
        logger.warning(
            "rejected connection on peer endpoint",
            metadata: ["remote-addr": "\(address?.hostAndPort ?? "unknown")", "error": "\(reason)"])
    }

    func noteAccepted(_ member: MemberID, address: SocketAddress?) {
        if reasons.isEmpty { return }
        reasons.recovered("from \(member) \(address?.ipAddress ?? "")")
    }

    // MARK: Stopping

    /// Refuses new links and streams from now on, and returns the existing ones.
    func beginStopping() -> (links: [PeerLink], streams: [MessageStream]) {
        state.withLockedValue { state in
            state.isStopping = true
            defer {
                state.links = [:]
                state.retired = []
                state.streams = [:]
            }
            return (Array(state.links.values) + state.retired, Array(state.streams.values))
        }
    }

    /// Releases the delegate, so that it is not called any more.
    func endStopping() { state.withLockedValue { $0.delegate = nil } }
}
