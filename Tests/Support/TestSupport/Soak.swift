package import Testing

/// Tests that only `make soak` runs: long random runs, and tests whose result depends on the machine's pace.
package enum Soak {
    package static var isOn: Bool { Binaries.environment("MARTLET_SOAK") == "1" }

    /// The duration of a test that could run forever: `MARTLET_SOAK_MINUTES`, four hours by default.
    package static var duration: Duration {
        .seconds(60 * (Binaries.environment("MARTLET_SOAK_MINUTES").flatMap { Int($0) } ?? 240))
    }
}

extension Trait where Self == ConditionTrait {
    /// The test runs in `make soak` only.
    package static var soak: Self { .enabled(if: Soak.isOn, "runs in `make soak` only") }
}
