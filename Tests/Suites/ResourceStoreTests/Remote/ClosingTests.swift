import Foundation
import MartletServerProcesses
import MartletTestSupport
import RemoteStore
import Testing

extension ResourceStoreTests {
    /// Closing a store ends the calls that it has not sent yet.
    @Suite("closing") struct Closing {
        @Test("a call that is still connecting when the store is closed is not sent")
        func whileConnecting() async throws {
            try await withServer { server in
                // The kernel accepts the connection, and the client then waits for the frozen server's settings.
                server.signal(SIGSTOP)
                let store = try ObjectStore.patient([server.endpoint])
                let call = Task { await storeError { try await store.widgets.create(Widget("late")) } }

                // The call must fail whether or not it has begun to connect in this time.
                try await Task.sleep(for: .milliseconds(200))
                await store.close()
                server.signal(SIGCONT)

                #expect(await call.value != nil)
                try await using(ObjectStore.patient([server.endpoint])) { other in
                    let count = try await other.widgets.count()
                    #expect(count == 0)
                }
            }
        }
    }
}
