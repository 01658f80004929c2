import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

@testable import RemoteStore

extension ResourceStoreTests {
    /// Tests that need a store in another process or on disk.
    @Suite("remote") struct Remote {
        @Test("a watch continues after the server was killed and restarted")
        func restart() async throws {
            try await withServer { server in
                try await using(ObjectStore.patient([server.endpoint])) { store in
                    let start = try await store.fill(1)
                    let watch = Task {
                        var sizes: [Int] = []
                        for try await event in store.widgets.watch(from: start) {
                            if let widget = event.object { sizes.append(widget.size) }
                            if sizes.count == 60 { break }
                        }
                        return sizes
                    }

                    for round in 0..<3 {
                        for _ in 0..<20 {
                            try await store.widgets.guaranteedUpdate("w000", namespace: "default") { $0.size += 1 }
                        }
                        if round == 2 { break }

                        await server.killHard()
                        try await Task.sleep(for: .milliseconds(200))
                        try await server.start()
                    }

                    #expect(try await watch.value == Array(1...60))
                }
            }
        }

        @Test("a watch waits for a store that has not started, and ends if its history is compacted")
        func lateStore() async throws {
            try await withServer { server in
                try await using(ObjectStore.patient([server.endpoint])) { store in
                    let start = try await store.fill(2)
                    await server.killHard()

                    // Several attempts of this watch fail before the store responds.
                    var hurried = RemoteOptions(endpoints: [server.endpoint])
                    hurried.requestTimeout = .milliseconds(500)
                    let impatient = try ObjectStore.remote(hurried)
                    let all = Task {
                        var names: [String] = []
                        for try await event in impatient.widgets.watch() {
                            guard let widget = event.object else { break }
                            names.append(widget.metadata.name)
                        }
                        return names
                    }

                    try await Task.sleep(for: .milliseconds(1200))
                    try await server.start()
                    #expect(try await all.value == ["w000", "w001"])
                    await impatient.close()

                    var iterator = store.widgets.watch(from: start).makeAsyncIterator()
                    let next = try await store.widgets.create(Widget("x"))
                    #expect(try await iterator.next()?.object == next)

                    await server.killHard()
                    // The watch cannot reach the store with its own connection while objects are written and compacted.
                    try await server.start()
                    try await using(ObjectStore.patient([server.endpoint])) { other in
                        let version = try await other.fill(5, namespace: "other")
                        try await other.compact(version)
                    }

                    let error = await storeError { while let _ = try await iterator.next() {} }
                    #expect(error?.code == .expired)
                }
            }
        }

        @Test("calls end in time if no server answers")
        func unreachable() async throws {
            var options = RemoteOptions(endpoints: ["127.0.0.1:1", "127.0.0.1:2"])
            options.requestTimeout = .milliseconds(300)
            try await using(ObjectStore.remote(options)) { store in

                let started = ContinuousClock.now
                let error = await storeError { _ = try await store.widgets.get("a", namespace: "default") }
                #expect([.timedOut, .unavailable].contains(error?.code))
                #expect(ContinuousClock.now - started < .seconds(60))

                let watch = Task { for try await _ in store.widgets.watch(from: 1) {} }
                try await Task.sleep(for: .milliseconds(100))
                watch.cancel()
                try await watch.value
            }
        }

        @Test("invalid endpoints and TLS files are refused")
        func options() throws {
            for endpoints in [[], ["::1:2379"], ["http://"], ["http://host:x"]] {
                #expect(throws: ObjectStoreError.self) {
                    try ObjectStore.remote(RemoteOptions(endpoints: endpoints))
                }
            }

            let half = RemoteOptions.TLSOptions(certificateFile: "/a.crt")
            #expect(throws: ObjectStoreError.self) {
                try ObjectStore.remote(RemoteOptions(endpoints: ["https://127.0.0.1:1"], tls: half))
            }
        }

        /// Runs a watch until it reports an error that it is going to retry.
        private func firstRetry(of watch: ObjectWatch<some ObjectCodec>) async throws -> ObjectStoreError? {
            let (errors, continuation) = AsyncStream.makeStream(of: ObjectStoreError.self)
            let reporting = watch.onRetry { continuation.yield($0) }
            let task = Task {
                defer { continuation.finish() }
                for try await _ in reporting {}
            }

            let error = await errors.first { $0.code != .timedOut }
            task.cancel()
            try await task.value
            return error
        }

        @Test("mutual TLS accepts only the right certificate")
        func tls() async throws {
            let folder = try TestDirectory("store")
            defer { folder.remove() }

            let script = """
                set -e; cd \(folder.root)
                printf 'subjectAltName=DNS:localhost,IP:127.0.0.1\\nextendedKeyUsage=serverAuth,clientAuth\\n' > ext
                for ca in ca other; do
                  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 \
                    -keyout $ca.key -out $ca.crt -subj /CN=$ca
                done
                for name in server client; do
                  openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout $name.key -out $name.csr \
                    -subj /CN=$name
                  openssl x509 -req -in $name.csr -CA ca.crt -CAkey ca.key -set_serial 7 -days 2 -extfile ext \
                    -out $name.crt
                done
                """
            let made = try await Shell.run(["sh", "-c", script])
            #expect(made.exitStatus == 0, "\(made.errors)")

            let server = try TestServer(
                .martlet,
                [
                    "--cert-file", folder.path("server.crt"), "--key-file", folder.path("server.key"),
                    "--trusted-ca-file", folder.path("ca.crt"), "--client-cert-auth",
                ], scheme: "https")
            try await server.start()

            let good = RemoteOptions.TLSOptions(
                trustedCAFile: folder.path("ca.crt"), certificateFile: folder.path("client.crt"),
                keyFile: folder.path("client.key"))
            try await using(ObjectStore.patient([server.endpoint], tls: good)) { store in
                try await store.widgets.create(Widget("a"))
                #expect(try await store.widgets.count() == 1)
            }

            var wrongCA = good
            wrongCA.trustedCAFile = folder.path("other.crt")
            var nameless = good
            nameless.certificateFile = nil
            nameless.keyFile = nil

            try await using(ObjectStore.patient([server.endpoint], tls: wrongCA)) { store in
                for watch in [store.widgets.watch(), store.widgets.watch(from: 1)] {
                    let error = try await firstRetry(of: watch)
                    #expect(error?.message.contains("certificate") == true)
                }
            }

            for tls in [wrongCA, nameless] {
                var options = RemoteOptions(endpoints: [server.endpoint], tls: tls)
                options.requestTimeout = .milliseconds(500)
                try await using(ObjectStore.remote(options)) { store in
                    let error = await storeError { _ = try await store.widgets.count() }
                    #expect(error != nil)
                }
            }
        }
    }
}
