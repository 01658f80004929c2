import Foundation
import Logging
import MartletServerProcesses
import MartletTestSupport
import Testing

@testable import MartletServer

/// Tests the rotation of log files, and the journal.
@Suite final class LogOutputTests {
    private let folder: TestDirectory

    init() throws { folder = try TestDirectory("logs") }
    deinit { folder.remove() }

    private func names() throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: folder.root).sorted()
    }

    private func lines(_ numbers: Range<Int>) -> [String] { numbers.map { "line \(1000 + $0)\n" } }

    /// Writes lines of ten bytes. The file's `deinit` waits until the rotated files are tidied.
    private func write(_ numbers: Range<Int>, _ rotation: LogRotation, to name: String = "m.log") throws {
        let file = try RotatingLogFile(path: folder.path(name), rotation, format: .json)
        file.write(lines(numbers).map { LogRecord(level: .info, text: $0) })
    }

    @Test("Rotation keeps every line once and in order, and the file's mode, also across a restart")
    func rotation() throws {
        try write(0..<5, LogRotation(fileBytesMax: 105))
        chmod(folder.path("m.log"), 0o640)

        try write(5..<35, LogRotation(fileBytesMax: 105))

        let texts = try names().map { Shell.read(folder.path($0)) }
        #expect(texts.map(\.count) == [100, 100, 100, 50])
        #expect(texts.joined() == lines(0..<35).joined())
        #expect(try names()[0].wholeMatch(of: /m-\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}\.log/) != nil)

        var about = stat()
        try #require(stat(folder.path("m.log"), &about) == 0)
        #expect(about.st_mode & 0o777 == 0o640)
    }

    @Test("The newest backups stay, and gzip reads them")
    func compression() async throws {
        try write(0..<55, LogRotation(fileBytesMax: 100, backupsMax: 2, compresses: true))

        let backups = try names().dropLast().map(folder.path)
        #expect(backups.count == 2)
        #expect(backups.allSatisfy { $0.hasSuffix(".log.gz") })

        let unpacked = try await Shell.run(["/bin/gzip", "-dc"] + backups, atMost: .seconds(90))
        #expect(unpacked.exitStatus == 0)
        #expect(unpacked.output == lines(30..<50).joined())
    }

    @Test("Old backups are removed, and other files stay")
    func age() throws {
        let others = ["m-2001-01-01T00-00-00.000.log.keep", "m-notes.log", "n-2001-01-01T00-00-00.000.log"]
        for name in others + ["m-2001-01-01T00-00-00.000.log", "m-2001-01-02T00-00-00.000.log.gz"] {
            try Data().write(to: URL(fileURLWithPath: folder.path(name)))
        }

        try write(0..<15, LogRotation(fileBytesMax: 100, ageDaysMax: 1))

        #expect(try Set(names()).isSuperset(of: others))
        #expect(try names().count == others.count + 2)
    }

    @Test("Missing directories are created, and a line that exceeds the size is not lost")
    func longLine() throws {
        try write(0..<1, LogRotation(fileBytesMax: 4), to: "a/b/log")
        #expect(Shell.read(folder.path("a/b/log")) == "line 1000\n")
    }

    @Test("The journal receives the priority and the message, and a line that it cannot receive goes elsewhere")
    func journal() throws {
        let fallback = try DescriptorOutput.appending(to: folder.path("fallback"))
        let receiver = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue), 0)
        defer { for descriptor in [fallback.descriptor, receiver] { close(descriptor) } }
        let name = UUID().uuidString
        let journal = JournalOutput(socketPath: "@" + name, fallback: fallback)

        // Nobody listens yet, so this line goes to the fallback.
        journal.write([LogRecord(level: .info, text: "early\n")])

        let address = withUnsafeBytes(of: sa_family_t(AF_UNIX)) { Array($0) } + Array("\0\(name)".utf8)
        let bound = address.withUnsafeBytes {
            bind(receiver, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count))
        }
        try #require(bound == 0)

        journal.write([LogRecord(level: .warning, text: "a\nb\n")])
        var bytes = [UInt8](repeating: 0, count: 512)
        let count = recv(receiver, &bytes, bytes.count, Int32(MSG_DONTWAIT))
        #expect(
            String(decoding: bytes.prefix(max(0, count)), as: UTF8.self)
                == "PRIORITY=4\nSYSLOG_IDENTIFIER=\(journal.identifier)\nMESSAGE\n\u{3}\0\0\0\0\0\0\0a\nb\n")

        #expect(Shell.read(folder.path("fallback")) == "early\n")
    }

    @Test("The settings of rotation are read as etcd reads them")
    func settings() throws {
        let all = #"{"MaxSize": 2, "maxage": 3, "maxbackups": 4, "localtime": true, "compress": true, "x": [1]}"#
        #expect(
            try LogRotation(json: all)
                == LogRotation(
                    fileBytesMax: 2 << 20, ageDaysMax: 3, backupsMax: 4, usesLocalTime: true, compresses: true))
        #expect(try LogRotation(json: #"{"maxsize": 0, "maxage": 0, "maxbackups": null}"#) == LogRotation())
    }

    @Test("Times have microseconds")
    func timestamp() { #expect(LogLine.timestamp(86_401_000_042_999) == "1970-01-02T00:00:01.000042Z") }
}
