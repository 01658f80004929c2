import Foundation
import MartletTransport
import Testing

/// The threads on which Swift's tasks run.
@Suite struct TaskThreadsTests {
    /// The hook applies to a whole process, so the test has a process of its own.
    @Test("Swift's runtime honours the private hook that moves tasks to SwiftNIO's thread pool")
    func tasksRunOnThePool() async {
        await #expect(processExitsWith: .success) {
            TaskThreads.start()

            let task = Task.detached { try String(contentsOfFile: "/proc/thread-self/comm", encoding: .utf8) }
            let threadName = try await task.value
            #expect(threadName.hasPrefix("TP-"))
        }
    }
}
