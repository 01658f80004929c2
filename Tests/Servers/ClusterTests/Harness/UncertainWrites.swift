import MartletClient
import MartletEtcdAPI
import MartletTransport

/// Makes a write, and repeats it if an election has interrupted it. A write that fails under one leader is an error:
/// the cluster has lost it. Only for writes that may be executed twice, and only inside `withCluster`.
@discardableResult
func surely<T: Sendable>(
    isolation: isolated (any Actor)? = #isolation, _ write: () async throws -> T
) async throws -> T {
    try await counted(write).result
}

/// Like `surely`, but also returns the number of attempts.
func counted<T: Sendable>(
    isolation: isolated (any Actor)? = #isolation, _ write: () async throws -> T
) async throws -> (result: T, attempts: Int) {
    guard let cluster = TestCluster.current.get() else { preconditionFailure("a write outside `withCluster`") }
    let deadline = ContinuousClock.now + .seconds(60)
    var attempts = 1

    while true {
        let term = await cluster.settledTerm()
        do {
            return (try await write(), attempts)
        } catch let error as ClientError {
            guard error.code == .unavailable || error.code == .deadlineExceeded, ContinuousClock.now < deadline else {
                throw error
            }
            if let term, await cluster.settledTerm() == term { throw error }
        }

        attempts += 1
        try await Task.sleep(for: .milliseconds(20))
    }
}

extension TestCluster {
    /// The cluster of the enclosing `withCluster`.
    static let current = TaskLocal<TestCluster?>(wrappedValue: nil)

    /// The term in which all running members follow one of them; nil while the term is changing.
    fileprivate func settledTerm() async -> UInt64? {
        var statuses: [Etcdserverpb_StatusResponse] = []
        for member in members where member.isRunning {
            guard let status = await member.status() else { return nil }
            statuses.append(status)
        }

        guard let leader = statuses.first(where: { $0.leader == $0.header.memberID }) else { return nil }
        let allFollow = statuses.allSatisfy { $0.leader == leader.leader && $0.raftTerm == leader.raftTerm }
        guard allFollow else { return nil }
        return leader.raftTerm
    }
}
