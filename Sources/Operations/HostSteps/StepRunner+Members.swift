import FoundationEssentials
import Glibc
import MartletBackups
import MartletClient
import MartletEtcdAPI
import MartletHost
import MartletHostPlans
import MartletPeers
import MartletPrimitives
import MartletToolSupport
import MartletTransport
import MartletVersioning

/// The steps that add and remove members.
extension StepRunner {
    /// The secrets expire this much later than the code, so that a member that has used it has time to receive the
    /// data.
    private static let transferSeconds: Int64 = 3600

    func invite(replacing replaced: UInt64?, seconds: Int64) async throws {
        let host = try HostInspector.files()
        guard var secrets = host.recoveryFile(.identity) else {
            throw CommandError.failure("\(HostFile.identity.rawValue) is missing: run `martletctl setup`")
        }

        secrets.server = try await ServerRecords.renew(on: host)
        secrets.elections = host.elections

        let settings = secrets.settings
        var invitation = Invitation()
        invitation.secret = AgeIdentity.randomBytes()
        invitation.elections = host.elections
        if let directory = settings[Settings.location], !settings.hasBucket {
            invitation.settings = Settings(
                settings.values.filter { !$0.key.hasPrefix("AWS_") && !$0.key.hasPrefix("ETCD_BACKUP_S3_") })
            // A directory on the system disk needs no mount on the new host, even if this host's store is on another
            // disk.
            let facts: DirectoryFacts = BackupDirectories.facts(directory)
            invitation.hasBackupsElsewhere = !facts.isOnStoreDisk && facts.mountPoint != ""
        }

        let sealed = try AgeIdentity(bytes: invitation.secret).encrypt(Array(secrets.text.utf8))
        invitation.server = secrets.server?.outline
        let bootstrap = try await StoreConnector.withClient {
            try await $0.entry(StoreInspector.bootstrapKey(of: secrets.k3sToken))
        }
        if bootstrap != nil { invitation.tokenHint = Invitation.hint(of: secrets.k3sToken) }
        invitation.cluster = try await StoreConnector.withClient { try await $0.cluster() }

        try await complete(&invitation, replacing: replaced, seconds: seconds)
        let key = invitation.storeKey
        _ = try await StoreConnector.withClient {
            try await $0.set(key, to: sealed, forSeconds: seconds + Self.transferSeconds)
        }

        let time = GoDuration.seconds(seconds)
        let lines: [String] = [
            "Install Martlet on the new host, and run this there within \(time). It works once:",
            "martletctl join \(invitation.code)",
        ]
        HostOutput.hand(out: invitation.code, instructions: lines)
    }

    func inviteStoreOnly(replacing replaced: UInt64?, seconds: Int64) async throws {
        var invitation = Invitation()
        invitation.isStoreOnly = true
        try await complete(&invitation, replacing: replaced, seconds: seconds)

        let lines: [String] = [
            "Run one of these two commands on the third machine within \(GoDuration.seconds(seconds)). The code works once.",
            "", "On a host with the package:", "martletctl join \(invitation.code)", "",
            "In a container, with that machine's address in place of ADDRESS:",
            "docker run --detach --name martlet --restart unless-stopped --user 65532:65532 --volume "
                + "martlet:/var/lib/etcd --publish 2379-2380:2379-2380 --ulimit memlock=268435456 "
                + "martlet:\(Release.version) martlet --store-only ADDRESS --join \(invitation.code)",
        ]
        HostOutput.hand(out: invitation.code, instructions: lines)
    }

    /// Adds the fields that every join code has: its ID, its expiry, the members that stay, and the join token.
    private func complete(_ invitation: inout Invitation, replacing replaced: UInt64?, seconds: Int64) async throws {
        invitation.id = AgeIdentity.randomBytes().prefix(8).hex()
        invitation.expiry = Int64(UTCTime.now) + seconds

        let members = try await StoreConnector.withClient { client in
            try await client.memberList().members.filter { $0.id != replaced && !$0.isLearner }
        }
        invitation.names = members.map(\.name)
        invitation.peerURLs = members.flatMap(\.peerUrls)

        let query: String =
            (replaced.map { "&replace=" + $0.hex() } ?? "") + (invitation.isStoreOnly ? "&role=store-only" : "")
        invitation.token = try await StoreConnector.withClient(seconds: 30) {
            try await $0.issue("token", for: GoDuration.seconds(seconds), query).trimmed
        }
    }

    func tryJoin(_ text: String, name: String, peerURL: String) async throws {
        guard let token = JoinToken(text) else {
            throw CommandError.failure("the token in the join code cannot be read")
        }

        let root = "/run/martlet-join-ca.crt"
        try HostFiles.write(String(decoding: token.rootPEM, as: UTF8.self), to: root, isSecret: false)
        let listeners = HostNetwork.listen(port: 2380)
        defer {
            unlink(root)
            for descriptor in listeners { close(descriptor) }
        }

        let trial = JoinTrial(token: token, name: name, peerURL: try ServerURL(peerURL))
        if let objection = await trial.objection(trusting: root) { throw CommandError.failure(objection) }
    }

    func awaitVote() async throws {
        var monitor = LearnerMonitor(since: beginning)
        let count: Int? = try await poll(forSeconds: Int(Int32.max)) {
            guard try UnitState(.martlet).isActive else {
                throw CommandError.failure(
                    "it has stopped:\n\(try UnitState.reason(of: .martlet, since: beginning))")
            }
            try monitor.inspect()

            guard HostFiles.exists(StoreConnector.keyDirectory + "ca.key"),
                HostFiles.exists(HostRecord().certificateFile),
                let list = try? await StoreConnector.withClient(nil, { try await $0.memberList() }),
                list.members.contains(where: { $0.id == list.header.memberID && !$0.isLearner }),
                !HostFiles.exists(StoreConnector.keyDirectory + "replaces")
            else { return nil }
            return list.members.count
        }

        let advice = count == 2 ? ". Add the third soon: two members stop when either fails" : ""
        Line("store", "votes as one of \(count ?? 0) members, and has the CA's key\(advice)").print()
    }

    func fetchSecrets(_ invitation: Invitation) async throws {
        let sealed = try await StoreConnector.withClient { try await $0.entry(invitation.storeKey) }
        guard let bytes = sealed.flatMap({ AgeIdentity(bytes: invitation.secret).decrypt(Array($0.value)) }) else {
            throw CommandError.failure(
                "they have expired. This member votes: finish with `martletctl setup --key FILE` and the recovery file")
        }
        try HostFiles.write(String(decoding: bytes, as: UTF8.self), to: HostFile.inheritance.rawValue, isSecret: true)
    }

    func removeMember(_ id: UInt64, through endpoints: [String]) async throws {
        // A leadership transfer spares the others an election. The removal also works without it.
        try? await StoreConnector.withClient { client in
            let successor = try await client.memberList().members.first { member in
                member.id != id
                    && member.peerUrls.contains { url in
                        endpoints.contains { MemberURL.host(of: $0) == MemberURL.host(of: url) }
                    }
            }
            if try await client.status().leader == id, let successor {
                _ = try await client.moveLeader(to: successor.id)
            }
        }

        var reason = ""
        var wasRequested = false
        // The leader refuses while a member's connection is only a few seconds old.
        let isRemoved: Bool? = try await poll(forSeconds: 30) {
            do {
                return try await StoreConnector.withClient(endpoints) { client in
                    if try await client.memberList().members.contains(where: { $0.id == id }) {
                        // A removal may take effect even if its response is lost.
                        wasRequested = true
                        _ = try await client.memberRemove(id: id)
                    }
                    return true
                }
            } catch { reason = "\(error)" }
            return nil
        }

        guard isRemoved == true else {
            if wasRequested { throw CommandError.failure(reason) }
            throw WithoutEffect(CommandError.failure(reason))
        }

        // If this fails, the other servers remove the saved settings when their doctor's timer runs.
        try? await StoreConnector.withClient(endpoints) { try await $0.remove(ServerRecords.key(of: id)) }
    }
}

/// Reads the journal while a command waits for the member, so that the wait is neither silent nor endless.
struct LearnerMonitor {
    private static let interval = Duration.seconds(15)

    private let beginning: Int
    private var next = ContinuousClock.now + interval
    private var wasUndialled = false
    private var shown = ""

    init(since beginning: Int) { self.beginning = beginning }

    /// Prints the member's latest log line. Throws if two checks in a row show that the others cannot connect to it.
    mutating func inspect() throws {
        guard ContinuousClock.now > next else { return }
        next = .now + Self.interval

        let lines = try UnitState.log(of: .martlet, since: beginning, count: 200).split(separator: "\n")
        func has(_ text: String) -> Bool {
            lines.contains { line in line.indices.contains { line[$0...].hasPrefix(text) } }
        }

        let isUndialled = has("stays a learner until the others can dial it") && !has("votes from now on")
        if isUndialled, wasUndialled {
            throw CommandError.failure(
                "the other members cannot connect to this one, so it does not vote and changes nothing for them. Open "
                    + "the ports 2379 and 2380 of this host, or give another --address")
        }
        wasUndialled = isUndialled

        guard let last = lines.last.map({ String($0) }), last != shown else { return }
        shown = last
        Output.error("Waiting for the member. Its journal says: \(last)")
    }
}
