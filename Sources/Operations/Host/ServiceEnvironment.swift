import FoundationEssentials
import Glibc
import MartletHostPlans

/// The variables with which this host's services reach other machines. A shell often has other ones, so a test with the
/// shell's variables says nothing about a service.
package enum ServiceEnvironment {
    /// The environments in which a notification looks for a proxy, in order of precedence.
    ///
    /// - Parameter isTestOfTimer: True to use the variables of the doctor's timer instead of this process's.
    package static func forNotifications(isTestOfTimer: Bool) -> [[String: String]] {
        let others = [Unit.martlet, .k3s].map { ServiceSettings($0.rawValue, root: "").variables }
        if isTestOfTimer { return [variables(of: "martlet-doctor.service")] + others }
        return [ProcessInfo.processInfo.environment] + others
    }

    /// Runs `body` with the member's proxy and AWS variables in place of this process's.
    package static func asMember(_ body: () async throws -> Void) async rethrows {
        let own = ProcessInfo.processInfo.environment
        replaceBucketVariables(by: variables(of: Unit.martlet.rawValue))
        defer { replaceBucketVariables(by: own) }

        try await body()
    }

    /// Gives this process the member's proxy, unless it has proxy variables of its own. `sudo` removes the shell's.
    package static func adoptProxyOfMember() {
        guard !ProcessInfo.processInfo.environment.keys.contains(where: isOfProxy) else { return }
        for (name, value) in variables(of: Unit.martlet.rawValue) where isOfProxy(name) { setenv(name, value, 1) }
    }

    static func isOfProxy(_ name: String) -> Bool { name.lowercased().hasSuffix("_proxy") }

    /// Returns a unit's variables, including those that systemd gives to all units.
    private static func variables(of unit: String) -> [String: String] {
        let lines = ((try? Program.run(["systemctl", "show-environment"])) ?? "").split(separator: "\n")

        var common: [String: String] = [:]
        for line in lines {
            guard let name = Settings.name(inLine: line) else { continue }
            // systemctl prints a value with special characters as $'VALUE'.
            common[name] = Settings.words(line.dropFirst(name.count + 1).drop { $0 == "$" }).joined()
        }
        return common.merging(ServiceSettings(unit, root: "").variables) { $1 }
    }

    private static func replaceBucketVariables(by variables: [String: String]) {
        func isForBucket(_ name: String) -> Bool { isOfProxy(name) || name.hasPrefix("AWS_") }

        for name in ProcessInfo.processInfo.environment.keys where isForBucket(name) { unsetenv(name) }
        for (name, value) in variables where isForBucket(name) { setenv(name, value, 1) }
    }
}
