import FoundationEssentials
package import Glibc
import Synchronization

/// A command that runs as a child process. The process is killed when this object is released, and at the latest when
/// this program ends.
///
/// swift-subprocess does not fit: version 1.0 gives access to a process only inside the closure of its `run`. Tests
/// and benchmarks keep servers in properties, and kill and restart them in any order.
package final class ChildProcess: Sendable {
    package let pid: pid_t
    private let status = Mutex<Int32?>(nil)
    /// True while the child's own process group may have members.
    private let hasGroup: Mutex<Bool>

    /// Starts `arguments[0]`, which is looked up in `PATH`. Output and errors are appended to files. The child does not
    /// inherit environment variables that begin with `ETCD`. With nil for `errors`, it inherits standard error.
    ///
    /// - Parameter hasOwnGroup: starts a new process group, so that signals and `wait` include the child's descendants.
    package init(
        _ arguments: [String], environment extra: [String: String] = [:], input: String = "/dev/null",
        output: String, errors: String?, hasOwnGroup: Bool = false
    ) throws(ProcessFailure) {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_addopen(&actions, 0, input, O_RDONLY, 0)
        posix_spawn_file_actions_addopen(&actions, 1, output, O_WRONLY | O_CREAT | O_APPEND, 0o600)
        if errors == output {
            posix_spawn_file_actions_adddup2(&actions, 1, 2)
        } else if let errors {
            posix_spawn_file_actions_addopen(&actions, 2, errors, O_WRONLY | O_CREAT | O_APPEND, 0o600)
        }

        // The child closes all other descriptors. Otherwise it would keep a file open that another thread is writing at
        // this moment. Swift's Glibc does not declare the function for this.
        typealias CloseFrom = @convention(c) (UnsafeMutablePointer<posix_spawn_file_actions_t>, Int32) -> Int32
        if let closeFrom = dlsym(nil, "posix_spawn_file_actions_addclosefrom_np") {
            _ = unsafeBitCast(closeFrom, to: CloseFrom.self)(&actions, 3)
        }

        // The calling thread may block signals that the child needs.
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var none = sigset_t()
        sigemptyset(&none)
        posix_spawnattr_setsigmask(&attributes, &none)
        var flags = POSIX_SPAWN_SETSIGMASK
        if hasOwnGroup {
            // If this program ignores SIGTERM in order to handle it, a shell script would inherit that for good.
            var termination = none
            sigaddset(&termination, SIGTERM)
            posix_spawnattr_setsigdefault(&attributes, &termination)
            flags |= POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGDEF
        }
        posix_spawnattr_setflags(&attributes, Int16(flags))

        let variables = ProcessInfo.processInfo.environment
            .filter { !$0.key.hasPrefix("ETCD") }
            .merging(["SWIFT_BACKTRACE": "enable=no"]) { $1 }
            .merging(extra) { $1 }
        let argv: [UnsafeMutablePointer<CChar>?] = arguments.map { strdup($0) } + [nil]
        let envp: [UnsafeMutablePointer<CChar>?] = variables.map { strdup("\($0.key)=\($0.value)") } + [nil]
        defer { for pointer in argv + envp { free(pointer) } }

        // The guardian starts before the child, so that it can watch the child from the beginning.
        let guardian = Guardian.shared
        var pid: pid_t = 0
        let result = posix_spawnp(&pid, arguments[0], &actions, &attributes, argv, envp)
        guard result == 0 else {
            throw ProcessFailure(
                "cannot start \(arguments[0]): \(String(cString: strerror(result)))",
                isMissingProgram: result == ENOENT && !arguments[0].utf8.contains(UInt8(ascii: "/")))
        }

        self.pid = pid
        hasGroup = Mutex(hasOwnGroup)
        guardian.watch(pid)
        if hasOwnGroup { guardian.watch(-pid) }
    }

    deinit {
        if hasGroup.withLock({ $0 }) {
            kill(-pid, SIGKILL)
            Guardian.shared.forget(-pid)
        }

        if exitStatus == nil {
            kill(pid, SIGKILL)
            var raw: Int32 = 0
            waitpid(pid, &raw, 0)
            Guardian.shared.forget(pid)
        }
    }

    /// The exit code, or 128 plus the signal's number; nil while the process runs.
    package var exitStatus: Int32? {
        status.withLock { status in
            if let status { return status }

            var raw: Int32 = 0
            guard waitpid(pid, &raw, WNOHANG) == pid else { return nil }
            Guardian.shared.forget(pid)

            let signalNumber = raw & 0x7f
            status = signalNumber == 0 ? (raw >> 8) & 0xff : 128 + signalNumber
            return status
        }
    }

    package func signal(_ number: Int32) {
        if hasGroup.withLock({ $0 && kill(-pid, number) == 0 }) { return }
        status.withLock { status in
            if status == nil { kill(pid, number) }
        }
    }

    /// Blocks the thread until the process exits, and returns `exitStatus`.
    package func waitBlocking() -> Int32 {
        while true {
            if let exitStatus { return exitStatus }
            usleep(1000)
        }
    }

    /// Waits until the process exits. Returns nil if it still runs after `limit`.
    package func wait(atMost limit: Duration) async -> Int32? {
        let deadline = ContinuousClock.now + limit
        var pause = Duration.microseconds(500)
        while true {
            if let exitStatus, !isGroupRunning { return exitStatus }
            if ContinuousClock.now >= deadline { return nil }
            try? await Task.sleep(for: pause)
            pause = min(pause * 2, .milliseconds(5))
        }
    }

    /// True while a process of the child's own group runs. Afterwards the group is forgotten, as its ID may be reused.
    private var isGroupRunning: Bool {
        hasGroup.withLock { hasGroup in
            guard hasGroup else { return false }

            hasGroup = kill(-pid, 0) == 0 && Self.hasLiveMember(group: pid)
            if !hasGroup { Guardian.shared.forget(-pid) }
            return hasGroup
        }
    }

    /// Returns whether a process of the group still runs. `kill` cannot tell, because it also finds zombies, which stay
    /// forever in a container without an init process. Source: proc_pid_stat(5).
    private static func hasLiveMember(group: pid_t) -> Bool {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []
        return names.compactMap { pid_t($0) }.filter { getpgid($0) == group }.contains { member in
            let fields = Shell.read("/proc/\(member)/stat").split(separator: ")").last?.split(separator: " ") ?? []
            guard fields.count > 17 else { return false }

            let isZombie = fields[0] == "Z"
            let hasOtherThreads = fields[17] != "1"
            return !isZombie || hasOtherThreads
        }
    }
}
