package import Glibc

/// A shell process that cleans up after this program: it kills the remaining child processes and unmounts their file
/// systems. The shell acts when its pipe has no writer any more, so it works even after `kill -9`.
package final class Guardian: Sendable {
    package static let shared = Guardian()

    /// glibc's POSIX_SPAWN_SETSID, which Swift does not import.
    private static let newSession: Int16 = 0x80

    /// The script reads lines: `p PID` and `m DIRECTORY` add a process and a file system, and `-p PID` and `-m
    /// DIRECTORY` remove them. File systems are thawed first, because a process cannot exit while it waits for a frozen
    /// one.
    private static let script = """
        n='
        '; p=$n; m=$n; PATH=/usr/sbin:/sbin:$PATH
        without() { case $1 in *"$n$2$n"*) printf '%s' "${1%%"$n$2$n"*}$n${1#*"$n$2$n"}x";; \
        *) printf '%sx' "$1";; esac; }
        while read -r a x; do case $a in
        p) p="$p$x$n";; m) m="$m$x$n";;
        -p) p=$(without "$p" "$x"); p=${p%x};;
        -m) m=$(without "$m" "$x"); m=${m%x};;
        esac; done
        IFS=$n
        for x in $m; do fsfreeze -u "$x" 2> /dev/null; done
        for x in $p; do kill -9 "$x" 2> /dev/null; done
        for x in $m; do for try in 1 2 3 4 5 6 7 8 9 10; do umount "$x" 2> /dev/null && break; sleep 0.3; done; done
        """

    private let descriptor: Int32

    package init() {
        var ends: [Int32] = [0, 0]
        // Sets close-on-exec at creation. Otherwise a process that another thread spawns now would keep the pipe open.
        let kind = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        let made = socketpair(AF_UNIX, kind, 0, &ends)
        guard made == 0 else { fatalError("no pair of sockets: \(String(cString: strerror(errno)))") }

        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        posix_spawn_file_actions_adddup2(&actions, ends[0], 0)

        // In a session of its own, the shell survives an interrupt from the terminal.
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        posix_spawnattr_setflags(&attributes, Self.newSession)

        var pid: pid_t = 0
        let words: [String] = ["/bin/sh", "-c", Self.script]
        let argv: [UnsafeMutablePointer<CChar>?] = words.map { strdup($0) } + [nil]
        let result = posix_spawn(&pid, "/bin/sh", &actions, &attributes, argv, environ)
        for pointer in argv { free(pointer) }
        posix_spawn_file_actions_destroy(&actions)
        posix_spawnattr_destroy(&attributes)
        guard result == 0 else { fatalError("cannot start a shell: \(String(cString: strerror(result)))") }

        close(ends[0])
        descriptor = ends[1]
    }

    /// Closes the pipe. The shell then kills or unmounts everything that is still watched.
    deinit { close(descriptor) }

    /// A negative `pid` stands for a process group.
    package func watch(_ pid: pid_t) { send("p \(pid)") }
    package func forget(_ pid: pid_t) { send("-p \(pid)") }
    package func watch(mount directory: String) { send("m \(directory)") }
    package func forget(mount directory: String) { send("-m \(directory)") }

    /// Sends a command to the shell. A line is short enough for a single `write`.
    private func send(_ line: String) { _ = (line + "\n").withCString { write(descriptor, $0, strlen($0)) } }
}
