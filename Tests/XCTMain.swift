// The entry point of the tests. Without this file, SwiftPM generates one that looks for XCTest's cases in the compiler's
// index. The project has no such cases, and writing that index would slow every build of the tests down.

import Testing

// `swift test` starts the binary once for each testing library.
if CommandLine.arguments.contains("swift-testing") { await Testing.__swiftPMEntryPoint() as Never }
