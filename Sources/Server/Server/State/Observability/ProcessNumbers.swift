import Glibc
import MartletTransport

/// The kernel's numbers for this process, from `/proc/self`.
struct ProcessNumbers: MetricsSection {
    var residentBytes = 0
    var virtualBytes = 0
    /// RLIMIT_AS. As in other exporters, 2^64 - 1 means no limit.
    var virtualBytesMax = 0.0
    var cpuSeconds = 0.0
    var openDescriptors = 0
    var descriptorsMax = 0
    var startSeconds = 0.0

    static func current() -> ProcessNumbers {
        var numbers = ProcessNumbers()
        var addressSpace = rlimit()
        getrlimit(__rlimit_resource_t(RLIMIT_AS.rawValue), &addressSpace)
        numbers.virtualBytesMax = Double(addressSpace.rlim_cur)

        let pageBytes = sysconf(Int32(_SC_PAGESIZE))
        let ticksPerSecond = Double(sysconf(Int32(_SC_CLK_TCK)))
        let memory = text(of: "/proc/self/statm").split(separator: " ").compactMap { Int($0) }
        if memory.count > 1 {
            numbers.virtualBytes = memory[0] * pageBytes
            numbers.residentBytes = memory[1] * pageBytes
        }

        // The second field is the name in parentheses, which can contain spaces. So the fields are counted after it.
        let stat = text(of: "/proc/self/stat")
        if let end = stat.lastIndex(of: ")") {
            let fields = stat[stat.index(after: end)...].split(separator: " ")
            if fields.count > 19, let user = Double(fields[11]), let system = Double(fields[12]),
                let start = Double(fields[19])
            {
                numbers.cpuSeconds = (user + system) / ticksPerSecond
                numbers.startSeconds = bootSeconds() + start / ticksPerSecond
            }
        }

        if let directory = opendir("/proc/self/fd") {
            while readdir(directory) != nil { numbers.openDescriptors += 1 }
            closedir(directory)
            // The entries `.` and `..`, and the directory's own descriptor, do not count.
            numbers.openDescriptors = max(0, numbers.openDescriptors - 3)
        }
        numbers.descriptorsMax = DescriptorLimit.current
        return numbers
    }

    private static func bootSeconds() -> Double {
        for line in text(of: "/proc/stat").split(separator: "\n") where line.hasPrefix("btime ") {
            return Double(line.dropFirst(6)) ?? 0
        }
        return 0
    }

    /// The contents of a file; empty when it cannot be read.
    static func text(of path: String) -> String {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return "" }
        defer { close(descriptor) }

        // The files of /proc have no size, and one read may return only a part.
        var text: [UInt8] = []
        var part = [UInt8](repeating: 0, count: 16 << 10)
        while true {
            let count = read(descriptor, &part, part.count)
            if count == 0 { return String(decoding: text, as: UTF8.self) }
            if count > 0 { text += part[..<count] } else if errno != EINTR { return "" }
        }
    }

    func add(to page: inout MetricsPage) {
        page.gauge("process_resident_memory_bytes", "Resident memory size in bytes.", residentBytes)
        page.gauge("process_virtual_memory_bytes", "Virtual memory size in bytes.", virtualBytes)
        page.family("process_cpu_seconds_total", "User and system CPU time in seconds.", "counter", [])
        page.plain("process_cpu_seconds_total", cpuSeconds)
        page.gauge(
            "process_virtual_memory_max_bytes", "Maximum virtual memory in bytes.", virtualBytesMax)
        page.gauge("process_open_fds", "Open file descriptors.", openDescriptors)
        page.gauge("process_max_fds", "Maximum number of open file descriptors.", descriptorsMax)
        page.gauge(
            "process_start_time_seconds", "Start time of the process since unix epoch in seconds.", startSeconds
        )
        page.gauge("os_fd_limit", "The file descriptor limit.", descriptorsMax)
        page.gauge("os_fd_used", "The number of used file descriptors.", openDescriptors)
    }
}
