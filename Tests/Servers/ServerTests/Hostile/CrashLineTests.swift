import Foundation
import MartletServer
import MartletTestSupport
import Testing

extension ServerTests {
    /// A crash leaves a line in the log from which its cause can be found.
    @Suite("the line of a crash") struct CrashLines {
        private static let withoutCore = ["sh", "-c", #"ulimit -c 0; exec "$0" "$@""#]

        @Test(
            "the last line has the signal, the thread, the build and addresses in the program",
            arguments: [(SIGSEGV, "SIGSEGV"), (SIGILL, "SIGILL"), (SIGBUS, "SIGBUS"), (SIGABRT, "SIGABRT")])
        func json(_ signal: Int32, name: String) async throws {
            let server = try TestServer(.martlet, wrapper: Self.withoutCore)
            try await server.start()

            server.signal(signal)
            #expect(await server.waitForEnd(within: .seconds(60)) == 128 + signal)

            let line = try #require(server.logText.split(separator: "\n").last { $0.contains("\"fatal\"") })
            let fields = try JSONDecoder().decode([String: String].self, from: Data(line.utf8))
            #expect(fields["signal"] == name, "\(line)")
            #expect(fields["version"] == ProductVersion.product, "\(line)")
            #expect(fields["thread"]?.isEmpty == false, "\(line)")
            #expect(fields["build-id"] != nil, "\(line)")

            // The signal finds the main thread in the C library. Only the unwind tables lead from there to the program.
            let own = fields["addresses", default: ""].split(separator: " ").filter { $0.hasPrefix("0x") }
            #expect(own.count >= 2, "\(line)")
            await server.discard()
        }

        @Test("the line goes to a log file, in its format")
        func file() async throws {
            let folder = try TestDirectory("crash")
            defer { folder.remove() }
            let flags = ["--log-outputs", folder.path("log"), "--log-format", "console"]
            let server = try TestServer(.martlet, flags, wrapper: Self.withoutCore)
            try await server.start()

            server.signal(SIGSEGV)
            #expect(await server.waitForEnd(within: .seconds(60)) == 128 + SIGSEGV)

            let text = try String(contentsOfFile: folder.path("log"), encoding: .utf8)
            #expect(text.contains("Z\tfatal\tCPlatform/faults.c\tthe process has crashed\t{\"signal\":\"SIGSEGV\""))
            await server.discard()
        }
    }
}
