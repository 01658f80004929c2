import MartletServerProcesses
import NIOConcurrencyHelpers
package import Testing

/// The share of the machine's processors that a test needs. Tests that mostly wait run at the same time. The share of a
/// suite is the default for its tests.
///
/// All test targets of a run share the machine. A test waits until its share is free, and its time limit includes this
/// waiting.
package final class MachineShare: TestTrait, SuiteTrait, TestScoping {
    /// The number of parts, out of `Machine.parts`.
    private let parts: Int

    fileprivate init(parts: Int) { self.parts = parts }

    package var isRecursive: Bool { true }

    /// The innermost share applies. The test's own share is the last trait in the list.
    package func scopeProvider(for test: Test, testCase: Test.Case?) -> MachineShare? {
        let nearest = test.traits.last { $0 is MachineShare } as? MachineShare
        return testCase != nil && nearest === self ? self : nil
    }

    package func provideScope(
        for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void
    ) async throws {
        await Machine.shared.acquire(parts)
        defer { Machine.shared.release(parts) }

        do {
            try await function()
        } catch let failure as ProcessFailure where failure.isMissingProgram {
            try Binaries.lack(failure.description)
        }
    }
}

extension Trait where Self == MachineShare {
    /// For a test that mostly waits.
    package static var besideOthers: Self { MachineShare(parts: 1) }
    /// For a test that keeps the processors busy.
    package static var besideFew: Self { MachineShare(parts: 2) }
}

/// Grants shares of the machine to the tests of this process.
private final class Machine: Sendable {
    static let parts = 4
    static let shared = Machine()

    private struct State {
        var free = Machine.parts
        var waiting: [(parts: Int, turn: CheckedContinuation<Void, Never>)] = []
    }

    private let state = NIOLockedValueBox(State())

    func acquire(_ parts: Int) async {
        await withCheckedContinuation { turn in
            state.withLockedValue { $0.waiting.append((parts, turn)) }
            grant()
        }
    }

    func release(_ parts: Int) {
        state.withLockedValue { $0.free += parts }
        grant()
    }

    /// Grants all shares that fit, in the order of the requests.
    private func grant() {
        let granted = state.withLockedValue { state in
            var granted: [CheckedContinuation<Void, Never>] = []
            let waiting = state.waiting
            state.waiting = []

            for one in waiting {
                if one.parts <= state.free {
                    state.free -= one.parts
                    granted.append(one.turn)
                } else {
                    state.waiting.append(one)
                }
            }
            return granted
        }

        for turn in granted { turn.resume() }
    }
}
