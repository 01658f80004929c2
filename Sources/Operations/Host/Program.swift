import FoundationEssentials
import Glibc
package import MartletHostPlans
import MartletIOInterfaces
import MartletPrimitives
import MartletToolSupport
import MartletTransport

/// Runs other programs.
package enum Program {
    private static let searchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

    /// Returns the raw status of `waitpid`, which is 0 for success, and the combined standard output and error.
    ///
    /// The program gets the variables in `settings`, and inherits only `AWS_*`, `TMPDIR` and the proxy variables. Thus
    /// a shell's `ETCDCTL_ENDPOINTS` or `KUBECONFIG` cannot point it to another cluster.
    package static func attempt(_ words: [String], settings: Settings = Settings()) throws -> (
        status: Int32, output: String
    ) {
        var environment = ProcessInfo.processInfo.environment.filter { name, _ in
            name.hasPrefix("AWS_") || ServiceEnvironment.isOfProxy(name) || name == "TMPDIR"
        }
        environment.merge(settings.values) { $1 }
        environment.merge(["PATH": searchPath, "HOME": "/root", "LC_ALL": "C.UTF-8"]) { $1 }

        // `env` finds the program on the new PATH.
        let arguments = (["/usr/bin/env"] + words).map { strdup($0) }
        let assignments = environment.map { strdup("\($0)=\($1)") }
        defer { for text in arguments + assignments { free(text) } }

        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0 else { throw CommandError.failure("pipe: \(errorText(errno))") }
        defer { close(ends[0]) }

        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0)
        for stream: Int32 in [1, 2] { posix_spawn_file_actions_adddup2(&actions, ends[1], stream) }
        for end in ends { posix_spawn_file_actions_addclose(&actions, end) }

        // The threads that run tasks block all signals, and the child must not inherit that mask.
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var none = sigset_t()
        posix_spawnattr_setsigmask(&attributes, &none)
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK))

        var child: pid_t = 0
        let error = posix_spawn(&child, "/usr/bin/env", &actions, &attributes, arguments + [nil], assignments + [nil])
        close(ends[1])
        guard error == 0 else { throw CommandError.failure("cannot run \(words[0]): \(errorText(error))") }

        let output = String(decoding: HostFiles.readToEnd(ends[0]) ?? [], as: UTF8.self)
        var status: Int32 = 0
        while waitpid(child, &status, 0) < 0, errno == EINTR {}
        return (status, output.trimmed)
    }

    /// Returns the output, and throws it if the program fails.
    @discardableResult
    package static func run(_ words: [String], settings: Settings = Settings()) throws -> String {
        let (status, output) = try attempt(words, settings: settings)
        guard status != 0 else { return output }
        throw CommandError.failure(output.isEmpty ? "`\(words.prefix(3).joined(separator: " "))` has failed" : output)
    }
}

/// Calls `body` until it returns a value. Returns nil when the time has passed.
package func poll<Value>(forSeconds seconds: Int, _ body: () async throws -> Value?) async throws -> Value? {
    let deadline = ContinuousClock.now + .seconds(seconds)
    while true {
        if let value = try await body() { return value }
        if ContinuousClock.now > deadline { return nil }
        try await Task.pause(for: .milliseconds(250))
    }
}
