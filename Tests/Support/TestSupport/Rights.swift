import Foundation
import MartletRepository
import MartletServerProcesses
package import Testing

extension Trait where Self == ConditionTrait {
    /// The test makes namespaces, mounts file systems or uses loop devices. Root in a plain container may not.
    package static var needsMounts: Self {
        .needs("root with the right to mount") { await Rights.mayMount.value }
    }
}

/// What this process may do, as `scripts/rights` finds out by trying.
package enum Rights {
    package static let mayMount = Task {
        let script = Repository.path("scripts/rights")
        return (try? await Shell.run([script, "mounts"], atMost: .seconds(120)))?.exitStatus == 0
    }
}
