import FoundationEssentials
import Glibc

/// The CPU time and memory of a process, from `/proc`.
struct ProcessUsage: Sendable, Equatable {
    /// Processor time in user and system mode since the process began, microseconds.
    var cpuMicroseconds: Double
    /// The number of voluntary context switches (sleeps) of the threads that still exist.
    var sleeps: Int
    /// Resident memory, bytes. It includes pages of mapped files.
    var residentBytes: Int
    /// The peak of `residentBytes`.
    var residentPeakBytes: Int
    /// Memory without a file behind it, bytes: heap and stacks. A mapped store file does not count.
    var anonymousBytes: Int

    /// Reads the usage of the process `pid`; nil when there is none or `/proc` cannot be read.
    init?(pid: Int32) {
        var clock = clockid_t()
        var time = timespec()
        guard let status = Self.file("/proc/\(pid)/status"), clock_getcpuclockid(pid, &clock) == 0,
            clock_gettime(clock, &time) == 0
        else { return nil }
        cpuMicroseconds = Double(time.tv_sec) * 1e6 + Double(time.tv_nsec) / 1000

        let threads = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/\(pid)/task")) ?? []
        sleeps = threads.compactMap { Self.file("/proc/\(pid)/task/\($0)/status") }
            .reduce(0) { $0 + Self.number("voluntary_ctxt_switches", in: $1) }

        residentBytes = Self.number("VmRSS", in: status) * 1024
        residentPeakBytes = Self.number("VmHWM", in: status) * 1024
        let rollup = Self.file("/proc/\(pid)/smaps_rollup") ?? ""
        let anonymous = Self.number("Anonymous", in: rollup)
        anonymousBytes = (anonymous > 0 ? anonymous : Self.number("RssAnon", in: status)) * 1024
    }

    /// The sum over several processes; nil when one of them cannot be read.
    init?(pids: [Int32]) {
        guard var total = pids.first.flatMap(ProcessUsage.init(pid:)) else { return nil }
        for pid in pids.dropFirst() {
            guard let usage = ProcessUsage(pid: pid) else { return nil }
            total.cpuMicroseconds += usage.cpuMicroseconds
            total.sleeps += usage.sleeps
            total.residentBytes += usage.residentBytes
            total.residentPeakBytes += usage.residentPeakBytes
            total.anonymousBytes += usage.anonymousBytes
        }
        self = total
    }

    /// Processor time of this process, user and system, microseconds.
    static func ownMicroseconds() -> Double {
        var usage = rusage()
        getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &usage)
        let seconds = usage.ru_utime.tv_sec + usage.ru_stime.tv_sec
        return Double(seconds) * 1e6 + Double(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec)
    }

    /// The number on the line `name:   123 kB`; 0 when there is none.
    static func number(_ name: String, in text: String) -> Int {
        for line in text.split(separator: "\n") where line.hasPrefix(name + ":") {
            return line.split(whereSeparator: \.isWhitespace).dropFirst().first.flatMap { Int($0) } ?? 0
        }
        return 0
    }

    private static func file(_ path: String) -> String? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }

        var bytes: [UInt8] = []
        while true {
            let chunk = [UInt8](unsafeUninitializedCapacity: 8192) { buffer, count in
                count = max(0, read(descriptor, buffer.baseAddress, buffer.count))
            }
            if chunk.isEmpty { return bytes.isEmpty ? nil : String(decoding: bytes, as: UTF8.self) }
            bytes += chunk
        }
    }
}
