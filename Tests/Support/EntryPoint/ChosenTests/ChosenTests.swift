// This target has no code. SwiftPM finds XCTMain.swift only in a parent directory of a test target, and only the
// Makefile's builds contain this one. Plain `swift test` must not find that file, because it would then run no test.
