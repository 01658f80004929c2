import Testing

/// Tests parts of the server in this process. `ServerTests` has the tests that start the program.
@Suite("Parts of the server") enum ServerUnitTests {}
