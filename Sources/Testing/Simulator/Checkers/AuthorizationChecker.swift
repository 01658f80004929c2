import MartletAuth
import MartletPrimitives
import MartletStateMachine

/// Checks that a user reads and writes exactly what the user's roles allow in the state that serves the request.
enum AuthorizationChecker {
    /// Checks that the response to an entry has the same authorization error as the model's response, or that neither
    /// has one.
    static func check(_ given: Response, expected: Response, to request: Request, at index: LogIndex) throws(Violation)
    {
        guard given.authError != expected.authError else { return }
        throw violation("entry \(index.rawValue), \(request), returned \(given) instead of \(expected)")
    }

    /// Checks a member's decision on a read.
    ///
    /// - Parameters:
    ///   - applied: the member's last applied entry.
    ///   - floor: the last entry that was acknowledged before a linearizable read began; zero for other reads.
    static func checkRead(
        _ range: KeyRange, by user: Bytes, refusal: RequestError?, applied: LogIndex, floor: LogIndex,
        in history: CommittedHistory
    ) throws(Violation) {
        guard applied >= floor else {
            throw violation("a read is judged at entry \(applied.rawValue) after \(floor.rawValue) was acknowledged")
        }

        let access = history[applied]?.access ?? AccessModel()
        let expected = access.refusal([(.read, range)], Caller(name: user, revision: access.revision))
        guard refusal != expected.map({ RequestError.auth($0) }) else { return }

        let decision = refusal.map { "refused with \($0)" } ?? "allowed"
        throw violation("a read of \(range) by \(user) at entry \(applied.rawValue) is \(decision), against its roles")
    }

    private static func violation(_ message: String) -> Violation { Violation("authorization", message) }
}

extension Response {
    var authError: AuthError? {
        if case .refused(.auth(let error)) = result { error } else { nil }
    }
}
