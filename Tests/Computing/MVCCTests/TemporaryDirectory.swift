import Glibc
import MartletIOInterfaces
import MartletMVCC
import MartletSystemIO

@testable import MartletLMDBStore

/// Aliases for the system calls, which the methods of the same names shadow.
private let systemRead = read
private let systemWrite = write

struct FileFailure: Error {
    var operation: String
    var code: Int32
}

extension TemporaryDirectory {
    /// Copies a file within the directory, as a crash at this moment would leave it. Returns the path of the copy.
    func copy(_ name: String) throws -> String {
        let bytes = try read(name)
        let target = path + "/" + name + "-copy"
        try write(bytes, to: name + "-copy")
        return target
    }

    func read(_ name: String) throws -> [UInt8] {
        let descriptor = open(path + "/" + name, O_RDONLY)
        guard descriptor >= 0 else { throw FileFailure(operation: "open", code: errno) }
        defer { close(descriptor) }

        var result: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        while true {
            let count = systemRead(descriptor, &buffer, buffer.count)
            if count < 0 { throw FileFailure(operation: "read", code: errno) }
            if count == 0 { return result }
            result += buffer[..<count]
        }
    }

    func write(_ bytes: [UInt8], to name: String) throws { try put(bytes, in: name, O_TRUNC) }

    func append(_ bytes: [UInt8], to name: String) throws { try put(bytes, in: name, O_APPEND) }

    private func put(_ bytes: [UInt8], in name: String, _ flag: Int32) throws {
        let descriptor = open(path + "/" + name, O_WRONLY | O_CREAT | flag, 0o600)
        guard descriptor >= 0 else { throw FileFailure(operation: "open", code: errno) }
        defer { close(descriptor) }

        var done = 0
        while done < bytes.count {
            let count = bytes[done...].withUnsafeBytes { systemWrite(descriptor, $0.baseAddress, $0.count) }
            guard count > 0 else { throw FileFailure(operation: "write", code: errno) }
            done += count
        }
    }
}

extension LMDBOptions {
    /// Options without syncs and with a small memory map.
    static var forTests: LMDBOptions {
        var options = LMDBOptions()
        options.mapBytes = 1 << 30
        options.isSyncOff = true
        return options
    }
}
