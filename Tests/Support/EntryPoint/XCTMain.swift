// The entry point of the tests in the Makefile's builds. Without this file, SwiftPM generates one that looks for XCTest's
// cases in the compiler's index. The project has no such cases, and writing that index would slow those builds down.

import Testing

await Testing.__swiftPMEntryPoint() as Never
