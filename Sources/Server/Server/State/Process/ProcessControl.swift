import CMartletPlatform
import Glibc
import Logging
import MartletPeers
import MartletPrimitives

/// Ends the process, handles its signals, and notifies the service manager.
package enum ProcessControl {
    /// The longest time that an exiting process waits for its last output to be written.
    package static let outputMillisecondsMax = 1000

    /// The exit code for a command line that cannot be read.
    private static let usageExitCode: Int32 = 2

    /// Ends the process with a reason, which is the last record of the log. Only a mistake in the command line is plain
    /// text on a terminal. A blocked output delays the exit by at most `outputMillisecondsMax`.
    ///
    /// - Parameter log: the queue of the log; nil before it exists.
    package static func stop(
        reason: String, exitCode: Int32 = 1, format: ServerConfiguration.LogFormat = .json, log: LogQueue? = nil
    ) -> Never {
        if exitCode == usageExitCode, isatty(STDERR_FILENO) == 1 {
            writeToStandardError("martlet: fatal: \(reason)\n")
        } else {
            logLast(reason, format, log)
        }
        _exit(exitCode)
    }

    /// Makes a violated invariant or a crash the last record of the log. The process still ends by a signal, for a core
    /// dump.
    static func logViolations(format: ServerConfiguration.LogFormat, log: LogQueue) {
        for destination in log.destinations {
            if case .file(let path) = destination { martlet_add_fault_output(path) }
            if destination == .standardOutput { martlet_add_fault_output(nil) }
        }

        martlet_report_faults(ProductVersion.product, format == .json ? 1 : 0)
        reportViolation = { reason in
            logLast(reason, format, log)
            signal(SIGABRT, SIG_DFL)
            abort()
        }
    }

    private static func logLast(_ reason: String, _ format: ServerConfiguration.LogFormat, _ log: LogQueue?) {
        let record = LogLine(level: .critical, message: reason).record(format)
        // The earlier records are written first, because they can explain the exit.
        let isLogged = log?.closeAndWait(with: record, milliseconds: outputMillisecondsMax) == true
        if !isLogged || log?.writesToStandardError == false { writeToStandardError(record.text) }
    }

    /// Writes the text. Gives up after `outputMillisecondsMax`.
    package static func writeToStandardError(_ text: String) {
        // write(2) can block on a full pipe, so it runs on a thread of its own. poll(2) does not help, because the
        // log's thread writes to the same pipe.
        let written = Latch()
        let text = JoinToken.hidden(in: text)

        _ = WorkerThread.start("martlet-stderr") {
            text.withCString { text in _ = write(STDERR_FILENO, text, strlen(text)) }
            written.open()
        }
        written.wait(milliseconds: outputMillisecondsMax)
    }

    /// Blocks SIGTERM and SIGINT, so that `waitForStop` receives them. Called before any thread starts.
    package static func blockStopSignals() {
        var set = stopSignals()
        pthread_sigmask(SIG_BLOCK, &set, nil)
        signal(SIGPIPE, SIG_IGN)
    }

    /// Waits for SIGTERM or SIGINT, and returns the signal.
    package static func waitForStop() -> Int32 {
        var set = stopSignals()
        var received: Int32 = 0
        while sigwait(&set, &received) != 0 {}
        return received
    }

    /// Ends the process by the signal, so that its parent sees the cause. The kernel ignores such signals for process
    /// 1, which exits with code 0 instead. Source: docs/internals/etcd-behaviour.md, section 7.
    package static func end(after received: Int32) -> Never {
        guard getpid() != 1 else { exit(0) }

        signal(received, SIG_DFL)
        var set = stopSignals()
        pthread_sigmask(SIG_UNBLOCK, &set, nil)
        // Sends the signal to this thread. A signal to the whole process would be consumed by the main thread.
        raise(received)
        _exit(128 + received)
    }

    /// Notifies systemd that the server is ready. Source: sd_notify(3).
    package static func notifyReady() {
        if let path = getenv("NOTIFY_SOCKET") { UnixDatagram.send(Array("READY=1".utf8), to: String(cString: path)) }
    }

    private static func stopSignals() -> sigset_t {
        var set = sigset_t()
        sigemptyset(&set)
        sigaddset(&set, SIGTERM)
        sigaddset(&set, SIGINT)
        return set
    }
}
