import MartletDiagnosis
package import MartletPrimitives
package import MartletTransport
import MartletTransportSecurity
import NIOCore
import Synchronization

/// Counts the calls of one event loop between two samples. Counting takes no lock and hashes nothing. Owner: the loop.
package final class LoopActivity {
    /// Durations are counted in buckets whose bounds double, from 2^14 ns to half a minute.
    static let bucketCount = 23
    static let firstBoundShift = 14
    /// The maximum number of accounts. Further connections share one account until the next sample.
    private static let accountsMax = 1024
    private static let usersPerConnectionMax = 8

    /// The writes of one user on one connection.
    private struct Account {
        let connection: ConnectionInfo?
        let user: Bytes
        /// The index of the same connection's previous account, which is another user's; 0 if there is none.
        var previous = 0
        var calls = 0
        var bytes = 0
    }

    private struct State {
        var durations = [Int](repeating: 0, count: 2 * LoopActivity.bucketCount)
        /// The first account is the shared one. `ConnectionInfo.tag` is the index of a connection's newest account.
        var accounts = [Account(connection: nil, user: Bytes())]
        var isEmpty = true
    }

    private let signal: ActivitySignal
    @exclusivity(unchecked) private var state = State()

    package init(signal: ActivitySignal) { self.signal = signal }

    package func noteCall(isWrite: Bool, nanoseconds: Int64) {
        let bucket = Int64.bitWidth - (max(0, nanoseconds) >> Self.firstBoundShift).leadingZeroBitCount
        state.durations[min(bucket, Self.bucketCount - 1) + (isWrite ? Self.bucketCount : 0)] += 1
        if state.isEmpty { announce() }
    }

    package func noteWrite(from connection: ConnectionInfo?, user: Bytes, bytes: Int) {
        let index = connection.map { account(of: $0, user) } ?? 0
        state.accounts[index].calls += 1
        state.accounts[index].bytes += bytes
        if state.isEmpty { announce() }
    }

    private func announce() {
        state.isEmpty = false
        signal.isSet.store(true, ordering: .relaxed)
    }

    /// Returns the index of the user's account on this connection. Beyond the limits, that is the shared account.
    private func account(of connection: ConnectionInfo, _ user: Bytes) -> Int {
        var index = connection.tag
        var users = 0
        while index != 0 {
            if state.accounts[index].user == user { return index }
            index = state.accounts[index].previous
            users += 1
        }

        guard state.accounts.count < Self.accountsMax, users < Self.usersPerConnectionMax else { return 0 }
        state.accounts.append(Account(connection: connection, user: user, previous: connection.tag))
        connection.tag = state.accounts.count - 1
        return connection.tag
    }

    /// Returns the counts since the last call.
    package func take() -> LoopFigures {
        var figures = LoopFigures()
        if state.isEmpty { return figures }

        figures.durations = state.durations
        for account in state.accounts where account.calls > 0 {
            let connection = account.connection
            connection?.tag = 0
            let certified = (connection?.peerIdentity as? PeerCertificate)?.commonName ?? ""
            let user = account.user.isEmpty ? Array(certified.utf8) : account.user.array
            figures.writers.append(
                WriterReport(
                    address: connection.map { $0.remoteAddress?.ipAddress ?? "(local socket)" } ?? RecentWriters.others,
                    user: KeyText.encode(Bytes(Array(user.prefix(RecentWriters.userBytesMax)))), calls: account.calls,
                    bytes: account.bytes))
        }

        state = State()
        return figures
    }
}

/// Tells the sampler that an event loop has counted something. Any thread may use it.
package final class ActivitySignal: Sendable {
    let isSet = Atomic<Bool>(false)

    package init() {}
}

/// The figures that only an event loop knows.
package struct LoopFigures: Sendable {
    /// The buckets of reads, and then those of writes; empty without calls.
    var durations: [Int] = []
    var writers: [WriterReport] = []
    package var watchers = 0
    package var slowWatchers = 0
    package var pendingRevisions = 0
    /// The number of watch events sent since the member started.
    package var eventsSent = 0
    var lateReaders: [String] = []

    /// Records the clients that have not finished reading a response from before the last compaction.
    package mutating func noteLateReaders(_ connections: [ConnectionInfo]) {
        lateReaders = connections.map { connection in
            let name = (connection.peerIdentity as? PeerCertificate)?.commonName ?? ""
            let user = KeyText.encode(Bytes(Array(name.utf8.prefix(RecentWriters.userBytesMax))))
            let remote = connection.remoteAddress
            let address = remote?.ipAddress.map { ServerAddress.join($0, remote?.port ?? 0) } ?? "a local socket"
            return user.isEmpty ? "the client at \(address)" : "\(user) at \(address)"
        }
    }
}
