import FoundationEssentials
import Glibc
import MartletToolSupport

/// Runs a command of the user as a child process, for `watch` and `lock`.
enum ChildCommand {
    /// Runs a command from `PATH` with additional environment variables. Returns its exit status, or 128 plus the
    /// number of the signal that ended it.
    static func run(_ command: [String], variables: [String: String]) throws(CommandError) -> Int32 {
        let child = try start(command, variables: variables, inOwnGroup: false)
        while true { if let status = exitStatus(of: child, waits: true) { return status } }
    }

    /// Starts a command from `PATH` with additional environment variables.
    static func start(_ command: [String], variables: [String: String], inOwnGroup: Bool) throws(CommandError) -> pid_t
    {
        let environment = ProcessInfo.processInfo.environment.merging(variables) { _, new in new }
        let words = command.map(RawText.cString)
        let assignments = environment.map { strdup("\($0)=\($1)") }
        defer { for text in words + assignments { free(text) } }

        // The child must not inherit the signals that this process ignores or blocks.
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var signals = sigset_t()
        posix_spawnattr_setsigmask(&attributes, &signals)
        for number in [SIGPIPE, SIGINT, SIGTERM] { sigaddset(&signals, number) }
        posix_spawnattr_setsigdefault(&attributes, &signals)
        let flags = POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | (inOwnGroup ? POSIX_SPAWN_SETPGROUP : 0)
        posix_spawnattr_setflags(&attributes, Int16(flags))

        var child: pid_t = 0
        let error = posix_spawnp(&child, command[0], nil, &attributes, words + [nil], assignments + [nil])
        guard error == 0 else {
            throw .failure("exec: \(GoText.quoted(command[0])): \(String(cString: strerror(error)))")
        }
        return child
    }

    /// The exit status of a child, or 128 plus the number of the signal that ended it; nil while it runs.
    static func exitStatus(of child: pid_t, waits: Bool) -> Int32? {
        var status: Int32 = 0
        let result = waitpid(child, &status, waits ? 0 : WNOHANG)
        if result == 0 || result < 0 && errno == EINTR { return nil }

        // This decodes the status like the macros WTERMSIG and WEXITSTATUS, which Swift does not import.
        let signal = status & 0x7f
        return signal == 0 ? status >> 8 & 0xff : 128 + signal
    }
}
