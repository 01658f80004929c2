import MartletTransport
import Testing

/// Tests the default number of event loops.
@Suite struct EventLoopCountTests {
    @Test(
        "A small board has one event loop, and a large machine at most sixteen",
        arguments: [(1, 1), (2, 1), (4, 1), (6, 3), (19, 16), (256, 16)])
    func followsProcessors(processors: Int, loops: Int) {
        #expect(EventLoops.count(processors: processors) == loops)
    }
}
