import Foundation
package import Testing

extension Trait where Self == ConditionTrait {
    /// The test tries so many cases that it takes about a minute or more without optimisation. Plain `swift test` skips
    /// it. `scripts/test` sets the variable, so all Make targets run it.
    package static var longSearch: Self {
        let isWanted: Bool = ProcessInfo.processInfo.environment["MARTLET_LONG_SEARCHES"] == "1"
        return .enabled(if: isWanted, "a long search; `make test` runs this test")
    }
}
