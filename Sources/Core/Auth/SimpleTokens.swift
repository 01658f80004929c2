package import MartletPrimitives
package import Synchronization

/// The tokens of kind `simple` that this member knows.
///
/// Tokens are replicated through the log. Each member expires a token that was not used at that member for
/// `timeToLive`. After a restart a member knows only the tokens in the entries that it replays. Source: etcd.
///
/// Any thread. Times are nanoseconds of the monotonic clock that leases use.
package final class SimpleTokens: Sendable {
    private struct Token {
        var user: Bytes
        var deadline: UInt64
        /// The value of `State.issued` before the token was added.
        let number: UInt64
    }

    private struct State {
        var tokens: [Bytes: Token] = [:]
        /// The time of the next search for expired tokens.
        var nextSweep: UInt64 = 0
        /// The number of tokens ever added.
        var issued: UInt64 = 0
        /// For users whose tokens were revoked since the last sweep: the lowest number of a valid token.
        var firstValid: [Bytes: UInt64] = [:]

        func isRevoked(_ token: Token) -> Bool { token.number < firstValid[token.user, default: 0] }

        /// Removes revoked tokens, and those that have expired at `now`.
        mutating func sweep(now: UInt64) {
            tokens = tokens.filter { $0.value.deadline > now && !isRevoked($0.value) }
            firstValid = [:]
        }
    }

    /// The shortest time between two removals of expired tokens.
    private static let sweepNanoseconds: UInt64 = 1_000_000_000
    /// Beyond this many tokens, the half that expires first is dropped. The affected clients authenticate again.
    private static let countMax = 1 << 20

    /// `--auth-token-ttl`, in nanoseconds.
    package let timeToLive = Atomic<UInt64>(300_000_000_000)
    private let state = Mutex(State())

    package init() {}

    /// Registers a token of `user`.
    package func add(_ token: Bytes, of user: Bytes, now: UInt64) {
        let deadline = now &+ timeToLive.load(ordering: .relaxed)
        state.withLock { state in
            if now >= state.nextSweep {
                state.sweep(now: now)
                state.nextSweep = now + Self.sweepNanoseconds
            }

            if state.tokens.count >= Self.countMax {
                let limit = state.tokens.values.map(\.deadline).sorted()[Self.countMax / 2]
                state.tokens = state.tokens.filter { $0.value.deadline > limit }
            }

            state.tokens[token] = Token(user: user, deadline: deadline, number: state.issued)
            state.issued += 1
        }
    }

    /// Returns the user of a token, and renews the token. Returns nil for an unknown or expired token.
    package func user(of token: Bytes, now: UInt64) -> Bytes? {
        let deadline = now &+ timeToLive.load(ordering: .relaxed)
        return state.withLock { state in
            guard let position = state.tokens.index(forKey: token), state.tokens.values[position].deadline > now,
                !state.isRevoked(state.tokens.values[position])
            else { return nil }

            state.tokens.values[position].deadline = deadline
            return state.tokens.values[position].user
        }
    }

    /// Forgets the tokens of a user.
    package func removeAll(of user: Bytes) {
        state.withLock { state in
            state.firstValid[user] = state.issued
            // A search through all tokens for each user would make the deletion of many users quadratic.
            if state.firstValid.count > state.tokens.count { state.sweep(now: 0) }
        }
    }

    package func removeAll() { state.withLock { $0.tokens = [:] } }
}
