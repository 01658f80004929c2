import Glibc
import MartletHost
import MartletHostPlans

/// Completes a command line with this host's endpoint, TLS files and backup location. A flag or an environment variable
/// that the user has set always takes precedence.
extension FlagScan {
    /// The commands whose only positional argument is a backup location, which defaults to the host's.
    private static let commandsWithLocation = ["list", "verify", "log", "remove"].map { ["backup", $0] }

    /// Adds the host's defaults. Returns the environment variables that the command needs for the host's S3 bucket.
    mutating func addDefaults(
        of host: OwnHost, command: [String], flags: DeclaredFlags, environment: (String) -> String?
    ) -> [String: String] {
        let namesEndpoint = value("--endpoints") != nil || value("--discovery-srv") != nil
        // `migrate from-kine` gets no defaults, because it uses the global TLS flags to connect to kine.
        if !namesEndpoint, flags["--endpoints"] != nil, command != ["migrate", "from-kine"] {
            let namesFiles = ["--cacert", "--cert", "--key"].contains { value($0) != nil }
            let readsSettings = command == ["doctor"] && !namesFiles
            let recorded = host.recordedAccess ?? OwnContainer(environment: environment)?.access
            if let access = recorded ?? (readsSettings ? host.accessBySettings : nil) { add(access, flags) }
        }

        guard let record = host.record else { return [:] }
        if access(host.root + record.identityFile, R_OK) == 0 { addDefault("--identity", record.identityFile, flags) }

        // Finding the location means reading the service's settings, which most commands can do without.
        let takesSource = ["--from", "--backups"].contains { flags[$0] != nil || value($0) != nil }
        guard takesSource || !words.isEmpty || Self.commandsWithLocation.contains(command) else { return [:] }

        let location = host.backupLocation
        guard !location.isEmpty else { return [:] }
        let hasNoArguments = words.isEmpty && tail.count < 2
        if Self.commandsWithLocation.contains(command), hasNoArguments { words = [location] }

        // These two commands combine the backups with the store, which has the newest changes.
        let combinesSources = command == ["changes"] || command == ["resource", "history"]
        // Only backups record the times of changes, so a flag with a time implies them as the source.
        let namesTime = value("--to-time") != nil || value("--since") != nil && !combinesSources
        if namesTime, !namesEndpoint { addDefault("--from", location, flags) }
        let continuesInBackups = command == ["deleted"] || combinesSources
        if continuesInBackups, value("--from") == nil, !namesEndpoint { addDefault("--backups", location, flags) }

        let named = words + [value("--from"), value("--backups")].compactMap { $0 }
        guard location.hasPrefix("s3://"), named.contains(location) else { return [:] }
        // A key's ID and its secret must come from the same source.
        let hasOwnKeys = environment("AWS_ACCESS_KEY_ID") != nil
        return host.bucketVariables.filter { environment($0.key) == nil && !(hasOwnKeys && $0.key.hasPrefix("AWS_")) }
    }

    private mutating func add(_ access: OwnHost.Access, _ flags: DeclaredFlags) {
        addDefault("--endpoints", access.endpoint, flags)
        addDefault("--cacert", access.caFile, flags)
        guard value("--cert") == nil, value("--key") == nil else { return }
        addDefault("--cert", access.certificateFile, flags)
        addDefault("--key", access.keyFile, flags)
    }

    private mutating func addDefault(_ name: String, _ text: String, _ flags: DeclaredFlags) {
        guard !text.isEmpty, value(name) == nil, let flag = flags[name] else { return }
        given.append(Given(flag: flag, value: text))
    }
}
