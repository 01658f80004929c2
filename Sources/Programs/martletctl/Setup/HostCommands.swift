import ArgumentParser
import FoundationEssentials
import MartletHostPlans
import MartletHostSteps
import MartletPrimitives
import MartletToolSupport

/// The flags of all commands that change the host.
struct ConsentOptions: ParsableArguments {
    @Flag(name: [.customShort("y"), .long], help: "Accept the plan without a prompt.")
    var yes = false

    @Flag(help: "Print the plan and its steps, and change nothing.")
    var dryRun = false

    func run(_ body: (HostCommand) async throws -> Void) async throws {
        do { try await body(HostCommand(isAgreed: yes, isDryRun: dryRun)) } catch {
            throw error as? CommandError ?? CommandError.failure("\(error)")
        }
    }
}

/// The flag for the address at which the other members reach this one.
struct AddressOption: ParsableArguments {
    @Option(
        help:
            "This host's name or address for the other members. Defaults to the address that k3s uses."
    )
    var address: String?
}

/// The flag for a host whose k3s differs from the cluster's servers.
struct K3sSettingsOption: ParsableArguments {
    @Flag(
        name: .customLong("keep-k3s-settings"), help: "Keep this host's k3s settings even if the cluster's differ.")
    var keeps = false
}

/// The flag for the timers with which the controllers of several servers elect their leaders.
struct ElectionOption: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "For k3s on several servers: patient survives a stalled disk, but requests to the pods of a dead server "
                + "fail for about two minutes; with kubernetes, for about 75 s. A single server that grows gets "
                + "patient by default.",
            valueName: "timers"),
        completion: .list(Elections.Choice.allCases.map(\.rawValue)))
    var electionTimers: String?
}

/// Normalises a backup location. A URL is returned unchanged, and a directory as an absolute path without a trailing
/// slash. A network share of the form HOST:/PATH is refused.
private func backupLocation(_ text: String) throws(CommandError) -> String {
    guard !text.isEmpty else { throw .badArguments("the backup location is empty") }
    let isURL = text.drop(while: { $0.isLetter || $0.isNumber }).hasPrefix("://")
    if isURL { return text }

    let isShare = text.drop(while: { $0 != "/" && $0 != ":" }).hasPrefix(":/")
    guard !isShare else {
        throw .badArguments("\(text) is a share: mount it, and name a directory below its mount point")
    }

    let path = text.hasPrefix("/") ? text : FileManager.default.currentDirectoryPath + "/" + text
    var parts: [Substring] = []
    for part in path.split(atByte: "/") where part != "." {
        if part == ".." { _ = parts.popLast() } else { parts.append(part) }
    }
    return "/" + parts.joined(separator: "/")
}

struct SetupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "setup", abstract: "Set up the store, backups and notifications on this host, and connect k3s",
        discussion: """
            The command works before or after k3s is installed, and without k3s. It imports k3s' SQLite or embedded \
            etcd. If you run it again, it changes only what you ask for or what has changed, such as the host's \
            address, and it finishes an interrupted `join` or `restore`. `--address localhost` makes the last member \
            of a cluster a single server again.
            """)

    @Option(
        help: ArgumentHelp(
            "A directory on another disk, or s3://BUCKET/PREFIX. Defaults to a directory on this disk.",
            valueName: "location"),
        completion: .directory)
    var backupTo: String?

    @Option(
        help: ArgumentHelp(
            "URL to notify when the doctor finds a problem, and when it is resolved; \"\" for none.", valueName: "url"))
    var notify: String?

    @Option(help: ArgumentHelp("URL to fetch regularly while there is no problem; \"\" for none.", valueName: "url"))
    var heartbeat: String?

    @Option(help: "The member's name. Defaults to the hostname.")
    var name: String?

    @OptionGroup var network: AddressOption

    @Option(
        help: ArgumentHelp(
            "If all hosts have new addresses: where the other members are now.", valueName: "name=address,..."))
    var moved: String?

    @Option(
        help: ArgumentHelp("A recovery file, or the private key of the existing backups.", valueName: "file"),
        completion: .file())
    var key: String?

    @Flag(
        inversion: .prefixedNo,
        help: """
            If k3s and the store have different data, use k3s' cluster (--afresh) or the store's (--no-afresh). The \
            other is moved aside.
            """)
    var afresh: Bool?

    @Option(
        help: ArgumentHelp(
            """
            Where a single server keeps Kubernetes' Leases. In memory, the default, they cause no disk wear, but a \
            reboot drops them. The choice is remembered.
            """, valueName: "disk|memory"), completion: .list(LeaseStorage.allCases.map(\.rawValue)))
    var leases: String?

    @Option(
        help: ArgumentHelp(
            "The token that k3s will get later; - for standard input. It must match an existing cluster's.",
            valueName: "file"), completion: .file())
    var k3sTokenFile: String?

    @OptionGroup var elections: ElectionOption
    @OptionGroup var k3s: K3sSettingsOption
    @OptionGroup var consent: ConsentOptions
    @OptionGroup var script: ScriptOptions

    func run() async throws {
        try await script.run(consent) { command in
            var request = SetupRequest()
            request.backupLocation = try backupTo.map { try backupLocation($0) }
            request.notifyURL = notify
            request.heartbeatURL = heartbeat
            request.name = name
            request.address = network.address
            request.key = try key.map(HostCommand.readKey)
            request.keyPath = key
            request.k3sToken = try k3sTokenFile.map { try ScriptOptions.secret(in: $0, flag: "--k3s-token-file") }
            request.movedMembers = moved?.split(separator: ",", omittingEmptySubsequences: false).map(\.trimmed) ?? []
            request.startsAfresh = afresh
            request.leases = leases
            request.electionTimers = elections.electionTimers
            request.keepsK3sSettings = k3s.keeps
            try await command.setup(request)
        }
    }
}

struct InviteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "invite", abstract: "Print the command that adds another host to the cluster",
        discussion: """
            A single server is first made ready for others: its member listens on the network, and k3s restarts with \
            its Leases on disk and its elections on. Two servers survive a failure only with a third vote: \
            --store-only adds one on any small machine, without k3s.
            """)

    @Option(
        help: ArgumentHelp(
            "The member that the new host replaces. Without a majority, list all lost members: pi2,pi3.",
            valueName: "name")
    )
    var replace: String?

    @Option(help: "How long the join code is valid.")
    var ttl = GoDuration.seconds(3600)

    @Flag(help: "Invite a member that votes and keeps the data, but runs no k3s. It replaces the current one.")
    var storeOnly: Bool = false

    @OptionGroup var elections: ElectionOption
    @OptionGroup var network: AddressOption
    @OptionGroup var consent: ConsentOptions
    @OptionGroup var script: ScriptOptions

    func run() async throws {
        let seconds = ttl.nanoseconds / 1_000_000_000
        guard seconds > 0 else { throw CommandError.badArguments("--ttl must be at least 1s") }
        try await script.run(consent) {
            try await $0.invite(
                replacing: replace, address: network.address, seconds: seconds,
                electionTimers: elections.electionTimers, isStoreOnly: storeOnly)
        }
    }
}

struct JoinCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join", abstract: "Make this host a member, with the join code from `invite`",
        discussion: """
            The host gets the cluster's data, k3s' token and shared settings, and the settings for backups and \
            notifications. Its existing data is moved aside. The command returns when the member votes. On a working \
            member of that cluster, it changes nothing.
            """)

    @Argument(help: "The join code that `martletctl invite` printed.")
    var code: String?

    @Option(
        help: ArgumentHelp("Read the join code from this file; - for standard input.", valueName: "file"),
        completion: .file())
    var codeFile: String?

    @Option(help: "The member's name. Defaults to the hostname.")
    var name: String?

    @OptionGroup var k3s: K3sSettingsOption
    @OptionGroup var network: AddressOption
    @OptionGroup var consent: ConsentOptions
    @OptionGroup var script: ScriptOptions

    func validate() throws {
        if code == nil, codeFile == nil { throw ValidationError("Missing expected argument '<code>'") }
        if code != nil, codeFile != nil { throw ValidationError("give either a join code or --code-file") }
    }

    func run() async throws {
        var request = SetupRequest()
        request.keepsK3sSettings = k3s.keeps
        request.name = name
        request.address = network.address

        try await script.run(consent) { command in
            let codeInFile = try codeFile.map { try ScriptOptions.secret(in: $0, flag: "--code-file") }
            try await command.join(code: codeInFile ?? code ?? "", request)
        }
    }
}

struct RestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Restore this host's store and its k3s from a backup",
        discussion: """
            The command shows the point in time that it restores and what will be lost, and asks for confirmation. On \
            a new machine, give the backup location and the recovery file. `snapshot restore` restores into any \
            directory, and does not touch any service.
            """)

    @Argument(
        help: "A directory, s3://BUCKET/PREFIX, or a snapshot file. Defaults to this host's backup location.",
        completion: .file())
    var location: String?

    @Option(help: ArgumentHelp("The recovery file.", valueName: "file"), completion: .file())
    var key: String?

    @Option(
        help: ArgumentHelp("Restore to this time, such as \(GivenTime.examples).", valueName: "time")
    )
    var toTime: String?

    @Option(help: ArgumentHelp("Restore the state right after this revision.", valueName: "revision"))
    var toRevision: Int64?

    @Flag(help: "Restore the last moment before the latest upgrade of k3s.")
    var beforeUpgrade = false

    @Flag(help: "Delete the Plans of system-upgrade-controller, and their Jobs, so that they repeat no upgrade.")
    var withoutUpgradePlans = false

    @Option(help: ArgumentHelp("Use only the history with this ID, which `backup list` shows.", valueName: "id"))
    var history: String?

    @Option(help: ArgumentHelp("Use only the chain with this number, which `backup list` shows.", valueName: "number"))
    var chain: String?

    @Flag(help: "Restore into a temporary directory, report its contents, and change nothing.")
    var rehearse = false

    @Flag(help: "Continue even if a process listens at the address of another member.")
    var ignoreMembers = false

    @Flag(help: "On a new machine: the old cluster will not run again, so its backups age out like this one's.")
    var endHistory = false

    @OptionGroup var k3s: K3sSettingsOption
    @OptionGroup var network: AddressOption
    @OptionGroup var consent: ConsentOptions

    func run() async throws {
        guard toTime == nil || toRevision == nil else {
            throw CommandError.badArguments("--to-revision and --to-time are mutually exclusive")
        }
        guard !beforeUpgrade || (toTime == nil && toRevision == nil) else {
            throw CommandError.badArguments("--before-upgrade chooses the moment: omit --to-revision and --to-time")
        }
        guard toRevision ?? 1 > 0 else { throw CommandError.badArguments("--to-revision must be positive") }
        if let toTime { _ = try LocationOptions.time(toTime, flag: "--to-time") }

        try await consent.run { command in
            var request = RestoreRequest()
            request.location = try location.map { try backupLocation($0) }
            request.key = try key.map(HostCommand.readKey)
            request.toTime = toTime
            request.toRevision = toRevision
            request.isBeforeUpgrade = beforeUpgrade
            request.dropsUpgradePlans = withoutUpgradePlans
            request.history = history
            request.chain = chain
            request.address = network.address
            request.ignoresMembers = ignoreMembers
            request.endsHistory = endHistory
            request.keepsK3sSettings = k3s.keeps
            if rehearse { try await HostCommand.rehearse(request) } else { try await command.restore(request) }
        }
    }
}

struct LeaveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "leave", abstract: "Remove this host from its cluster; the last member returns the data to k3s",
        discussion: """
            All data is exported to the datastore that k3s used before, SQLite or embedded etcd. The store's data is \
            moved aside, and the backups and their key stay. On a server of k3s' embedded etcd, the command removes \
            the server from that etcd.
            """)

    @Option(
        help: ArgumentHelp("Where the last member puts the data: sqlite or etcd.", valueName: "datastore"),
        completion: .list(K3sDatastore.allCases.map(\.rawValue)))
    var to: String?

    @OptionGroup var consent: ConsentOptions

    func run() async throws {
        let datastore = to.flatMap { K3sDatastore(rawValue: $0) }
        guard to == nil || datastore != nil else { throw CommandError.badArguments("--to takes sqlite or etcd") }
        try await consent.run { try await $0.leave(to: datastore) }
    }
}

struct AcceptK3sSettingsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "accept-k3s-settings", abstract: "Accept a deliberate change of k3s' encryption or networks",
        discussion: """
            The doctor reports such a change, and `restore` prefers the old values, until you run this command on the \
            server. It does not change k3s. The saved server settings keep the Secrets' earlier keys.
            """)

    func run() async throws {
        do { try await ServerUpkeep.acceptSettings() } catch {
            throw error as? CommandError ?? CommandError.failure("\(error)")
        }
    }
}

struct RecordServerCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "record-server", abstract: "Update this k3s server's saved settings, which the backups contain",
        discussion: """
            The doctor's timer and k3s' unit run this command, so you do not need to. It also prevents k3s from \
            starting on SQLite if k3s loses Martlet's settings. It writes only what has changed.
            """,
        shouldDisplay: false)

    @Flag(help: "k3s is about to start: if its version has risen, note this moment for `restore --before-upgrade`.")
    var beforeStart = false

    func run() async throws {
        do { try await ServerUpkeep.run(isBeforeStart: beforeStart) } catch { throw CommandError.failure("\(error)") }
    }
}
