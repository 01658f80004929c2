import Glibc
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO
import MartletToolSupport
import MartletTransport
import Synchronization

/// The process that receives relayed signals, or its process group as a negative number. This is a global, because a
/// signal handler cannot capture context.
private let relayTarget = Atomic<pid_t>(0)

/// Runs a command that must not outlive a lock.
enum GuardedCommand {
    /// The time between SIGTERM and SIGKILL.
    private static let grace = Duration.seconds(2)
    /// Linux's `F_SETSIG`.
    private static let setSignal: Int32 = 10

    /// Returns the command's exit status, or nil after it was stopped because `isLost` returned true. The signals that
    /// would end this process go to the command meanwhile.
    static func run(_ command: [String], variables: [String: String], isLost: () -> Bool) async throws -> Int32? {
        // A separate process group lets a signal reach all of the command's processes, but would cut the command off
        // from the terminal. The command therefore gets its own group only if there is no terminal.
        let terminal = open("/dev/tty", O_RDONLY)
        if terminal >= 0 { close(terminal) }

        var lifeline: [Int32] = [-1, -1]
        guard pipe(&lifeline) == 0 else { throw CommandError.failure("pipe: \(errorText(errno))") }
        defer { for descriptor in lifeline { close(descriptor) } }
        _ = fcntl(lifeline[1], F_SETFD, FD_CLOEXEC)

        let child = try ChildCommand.start(command, variables: variables, inOwnGroup: terminal < 0)
        let target = terminal < 0 ? -child : child

        // The command inherits the pipe's reading end. If this process is killed, the writing end closes, and the
        // kernel kills the command.
        _ = fcntl(lifeline[0], F_SETOWN, target)
        _ = fcntl(lifeline[0], setSignal, SIGKILL)
        _ = fcntl(lifeline[0], F_SETFL, O_ASYNC)
        defer { _ = fcntl(lifeline[0], F_SETFL, 0) }

        relayTarget.store(target, ordering: .relaxed)
        let handlers = [SIGINT, SIGQUIT, SIGTERM, SIGHUP].map { ($0, signal($0, relay)) }
        defer { for (number, handler) in handlers { signal(number, handler) } }
        if Interruption.isRaised { kill(target, SIGTERM) }

        while !isLost() {
            if let status = ChildCommand.exitStatus(of: child, waits: false) { return status }
            try await Task.pause(for: .milliseconds(10))
        }
        try await stop(child, target: target)
        return nil
    }

    private static let relay: @convention(c) (Int32) -> Void = { number in
        let target = relayTarget.load(ordering: .relaxed)
        // A command that shares this process's group gets SIGINT and SIGQUIT directly from the terminal.
        if target < 0 || number == SIGTERM || number == SIGHUP { kill(target, number) }
    }

    /// Sends SIGTERM to the command and its descendants, and SIGKILL to those that still run after the grace period.
    private static func stop(_ child: pid_t, target: pid_t) async throws {
        var family = runningFamily(of: [child])
        kill(target, SIGTERM)
        for process in family where process != child && -getpgid(process) != target { kill(process, SIGTERM) }

        var isReaped = false
        for _ in 0..<Int(grace / .milliseconds(50)) {
            try await Task.pause(for: .milliseconds(50))
            isReaped = isReaped || ChildCommand.exitStatus(of: child, waits: false) != nil
            family = runningFamily(of: family)
            if isReaped, family.isEmpty, target > 0 || kill(target, 0) != 0 { return }
        }

        if !isReaped || target < 0 { kill(target, SIGKILL) }
        for process in family { kill(process, SIGKILL) }
        if !isReaped { _ = ChildCommand.exitStatus(of: child, waits: true) }
    }

    /// Returns the given processes that are still running, together with their descendants; empty without `/proc`.
    private static func runningFamily(of processes: Set<pid_t>) -> Set<pid_t> {
        let files = SystemFileSystem()
        var children: [pid_t: [pid_t]] = [:]
        var unvisited: [pid_t] = []

        for process in ((try? files.list("/proc")) ?? []).compactMap({ pid_t($0) }) {
            guard let stat = try? files.open("/proc/\(process)/stat", .readOnly).read(count: 512, at: 0).array,
                let nameEnd = stat.lastIndex(of: UInt8(ascii: ")"))
            else { continue }
            // The process's state and its parent's ID follow its name, which is in parentheses and may contain any
            // character.
            let fields = String(decoding: stat[nameEnd...].dropFirst(), as: UTF8.self).split(separator: " ")
            guard fields.count > 1, fields[0] != "Z", let parent = pid_t(fields[1]) else { continue }
            children[parent, default: []].append(process)
            if processes.contains(process) { unvisited.append(process) }
        }

        var family: Set<pid_t> = []
        while let process = unvisited.popLast() {
            if family.insert(process).inserted { unvisited += children[process] ?? [] }
        }
        return family
    }
}
