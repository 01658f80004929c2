// The entry point of the tests. Without this file, SwiftPM generates one that looks for XCTest's cases in the compiler's
// index. The project has no such cases, and writing that index would slow every build of the tests down.

import Glibc
import Testing

/// Starts this binary again, so that it runs one test at a time.
func restartSerially() -> Never {
    let arguments = CommandLine.arguments + ["--no-parallel"]
    execv("/proc/self/exe", arguments.map { strdup($0) } + [nil])
    fatalError("cannot start the tests again: errno \(errno)")
}

// `swift test` starts the binary once for each testing library.
if CommandLine.arguments.contains("swift-testing") {
    // If all targets ran at once, the tests that compute would occupy every thread for minutes, and those that wait for
    // sockets would time out. The Makefile avoids that by running the targets in groups.
    let choices = ["--filter", "--parallel", "--no-parallel"]
    let runsEverythingAtOnce = !CommandLine.arguments.contains { choices.contains(where: $0.hasPrefix) }
    if runsEverythingAtOnce {
        restartSerially()
    }

    await Testing.__swiftPMEntryPoint() as Never
}
