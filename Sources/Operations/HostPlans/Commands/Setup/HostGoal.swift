import MartletPrimitives

/// The configuration that a host should have after `setup`, and for each part the steps that are still needed.
struct HostGoal {
    /// What k3s gets from this host.
    enum Service {
        /// The store serves an API server other than k3s.
        case nothing
        /// A single server, which needs no elections.
        case single(keepsLeasesInMemory: Bool)
        /// One of several servers.
        case shared
    }

    /// The flags of this command, completed by those of an interrupted one.
    let request: SetupRequest
    /// The flags of this command alone. The saved flags were tested when they were first given.
    let given: SetupRequest
    let host: HostFacts
    let state: HostState
    let situation: HostSituation
    var member: MemberSettings
    let location: String
    let recovery: RecoveryFile
    let service: Service
    let transfer: ServerTransfer?
    let elections: ElectionPlan
    private let leases: LeaseStorage?
    /// The shared settings that k3s gets from martletctl's file.
    private let k3sSettings: SharedSettings
    /// The files of the inherited settings that this host lacks.
    let newAttachments: [String: String]

    init(_ given: SetupRequest, on host: HostFacts) throws(PlanRefusal) {
        try host.checkHandMadeSettings()
        try host.checkStoreDisk()
        try Self.checkURLs(of: given)

        var request = given.completed(by: SetupRequest(savedOn: host))
        let situation = try HostSituation(request, on: host)
        let inherited = situation.isInherited ? host.recoveryFile(.inheritance) : request.key
        let growsAfterRestore = situation == .restored && inherited?.hadOtherMembers == true
        request.isGrowing = given.isGrowing || growsAfterRestore
        let secrets = try Secrets(request, inherited: inherited, situation: situation, on: host)

        // Choose the member's settings and its backup location.
        let isShared = try Self.isShared(request, situation, on: host)
        var member = try MemberSettings(request, isShared: isShared, on: host)
        member.claim(inherited?.settings ?? Settings())
        let location =
            request.backupLocation ?? inherited?.settings[Settings.location] ?? host.settings[Settings.location]
            ?? HostPath.localBackups
        member.backUp(to: location, for: secrets.recipients)

        // Choose k3s' settings. `join` and `restore` have checked the transfer before their first step.
        let transfer = Self.transfer(inherited, situation, on: host)
        if !situation.isInherited, !request.keepsK3sSettings { try transfer?.check() }
        let k3sSettings = Self.sharedSettings(request, inherited, transfer, situation, on: host)
        elections = try Self.elections(request, inherited, situation, isShared: member.address != nil, on: host)
        let leases = try LeaseStorage.choice(request, restored: transfer?.record, on: host)
        service = Self.service(of: member, situation, leases: leases, on: host)

        let recovery = Self.recoveryFile(secrets, member, k3sSettings, inherited: inherited, on: host)
        newAttachments = recovery.namedAttachments.filter { host.attachments[$0.key] != $0.value }

        self.transfer = transfer
        self.leases = leases
        self.k3sSettings = k3sSettings
        self.request = request
        self.given = given
        self.host = host
        self.state = host.state
        self.situation = situation
        self.member = member
        self.location = location
        self.recovery = recovery

        try check()
    }

    /// Returns whether other hosts must reach the member. Throws for a cluster that the user manages by hand.
    private static func isShared(
        _ request: SetupRequest, _ situation: HostSituation, on host: HostFacts
    ) throws(PlanRefusal) -> Bool {
        let hasOthers = situation.keepsStore && host.store?.others.isEmpty == false
        if hasOthers, host.store?.isEnrolled != true {
            throw PlanRefusal(
                "this member belongs to a cluster without join tokens, which you manage by hand: "
                    + host.installation.manual.byHand)
        }

        // The servers that have left etcd are about to join, so the Leases stay on disk.
        let importsShrunkEtcd = situation == .onEtcd && host.k3s.cluster?.etcdOrigin == .shrunk
        let asksForLoopback = request.address.map(MemberURL.isLoopback) == true
        let awaitsOthers = (importsShrunkEtcd || host.state.awaitsServers) && !asksForLoopback
        return request.isGrowing || hasOthers || awaitsOthers
    }

    private static func service(
        of member: MemberSettings, _ situation: HostSituation, leases: LeaseStorage?, on host: HostFacts
    ) -> Service {
        if hasOtherAPIServer(situation, on: host) { return .nothing }
        if member.address != nil { return .shared }
        return .single(keepsLeasesInMemory: leases != .disk && host.k3s.canKeepLeasesInMemory)
    }

    /// Combines the secrets with the settings and files that a new machine needs to use the backups.
    private static func recoveryFile(
        _ secrets: Secrets, _ member: MemberSettings, _ k3sSettings: SharedSettings, inherited: RecoveryFile?,
        on host: HostFacts
    ) -> RecoveryFile {
        var recovery = secrets.file
        recovery.settings = member.effective.shared
        for path in Settings.attachments.compactMap({ recovery.settings[$0] }) {
            recovery.attachments[path] = inherited?.attachments[path] ?? host.attachments[path]
        }

        let shared = host.k3s.handMadeShared.entries.merging(k3sSettings.entries) { $1 }
        recovery.k3sSettings = shared.filter { K3sFacts.sharedNames.contains($0.key) }
        if let path = shared[SharedSettings.encryptionFile] { recovery.attachments[path] = host.attachments[path] }
        return recovery
    }

    static func checkURLs(of request: SetupRequest) throws(PlanRefusal) {
        for (flag, url) in [("--notify", request.notifyURL ?? ""), ("--heartbeat", request.heartbeatURL ?? "")] {
            let isURL = (url.hasPrefix("http://") || url.hasPrefix("https://")) && !url.contains(where: \.isWhitespace)
            guard url.isEmpty || isURL else {
                throw PlanRefusal("\(flag) takes a URL that begins with https:// or http://")
            }
        }
    }

    /// A single server that grows gets patient timers. Any other keeps its choice, or takes that of its cluster.
    private static func elections(
        _ request: SetupRequest, _ inherited: RecoveryFile?, _ situation: HostSituation, isShared: Bool,
        on host: HostFacts
    ) throws(PlanRefusal) -> ElectionPlan {
        let given: Elections.Choice? = request.electionTimers.flatMap { Elections.Choice(rawValue: $0) }
        guard given != nil || request.electionTimers == nil else {
            throw PlanRefusal("--election-timers takes patient or kubernetes")
        }

        let servers: [String] = situation.keepsStore ? host.store?.otherServers.map(\.name) ?? [] : []
        let inviter: Elections? = situation == .joined ? inherited?.elections ?? Elections() : nil
        var choice: Elections.Choice? = host.record?.electionTimers
        if let inviter { choice = inviter.choice }
        if situation == .restored { choice = inherited?.elections?.choice ?? choice }
        let isSingleServerGrowing = isShared && !host.hasNetworkPeerURL && servers.isEmpty && !situation.isInherited
        if isSingleServerGrowing { choice = choice ?? .patient }

        let records: [ServerRecord]? = servers.isEmpty ? [] : host.store?.contents?.servers
        return ElectionPlan(given ?? choice, beside: servers, records: records, inviter: inviter, on: host)
    }

    private static func hasOtherAPIServer(_ situation: HostSituation, on host: HostFacts) -> Bool {
        guard situation.keepsStore, !host.installed.contains(.k3s), !host.isK3sAttached else { return false }
        guard let contents = host.store?.contents else { return host.record != nil && situation == .settled }
        return contents.hasKubernetesData && !contents.hasK3sData
    }

    private func check() throws(PlanRefusal) {
        if isNewLocation { try host.checkLocation(location) }
        try host.checkPorts()
        try checkLeases()

        if situation == .onSQLite { try host.checkSQLiteLibrary() }
        if situation == .onEtcd {
            let settings = member.effective
            let trial: Step =
                settings.hasBucket ? .checkBucket(settings.shared, mayFail: false) : .tryDirectory(location)
            try host.checkImportOfEtcd(request, probes: (newAttachments.isEmpty ? [trial] : []) + testMessage)
        }

        let replacesClusterOfK3s = situation.keepsStore && host.hasK3sOwnData
        let mayNeedToken = host.store?.contents?.hasK3sData != false
        if replacesClusterOfK3s, mayNeedToken, recovery.k3sToken.isEmpty {
            throw PlanRefusal("k3s needs the token of the store's cluster: give the recovery file with --key FILE")
        }
    }

    var servesK3s: Bool { if case .nothing = service { false } else { true } }
    var isOneOfSeveral: Bool { if case .shared = service { true } else { false } }
    var keepsLeasesInMemory: Bool { if case .single(true) = service { true } else { false } }
    /// True during an import of k3s' etcd, until the store has recorded that origin.
    var takesEtcd: Bool { situation == .onEtcd || situation == .interrupted && state.progress == .importedEtcd }
    var isNewLocation: Bool { location != host.record?.backupLocation || given.backupLocation != nil }

    /// Saved URLs are not tried again: their receiver may run in the cluster that is waiting for this command.
    var testMessage: [Step] { given.testMessage }

    var leasesLeaveMemory: Bool {
        let wereInMemory = host.files[.k3sVolatile] != nil || host.store?.contents?.hasVolatileMark == true
        return situation.keepsStore && wereInMemory && !keepsLeasesInMemory
    }

    /// True if this member is the first of its cluster to get a key for the backups.
    var makesKeyOfCluster: Bool { recovery.keys == [host.freshKey] && host.store?.others.isEmpty == false }

    // MARK: Martlet's files

    var recordSteps: [Step] {
        var record = HostRecord()
        noteBackups(in: &record)
        record.identityFile = HostFile.identity.rawValue
        record.notifyURL = recovery.notifyURL
        record.heartbeatURL = recovery.heartbeatURL
        record.recoveryFile = HostFile.recovery.rawValue
        record.k3sToken = recovery.k3sToken
        record.electionTimers = elections.choice
        record.leases = leases
        record.invitation = situation == .restored ? "" : host.record?.invitation ?? ""
        if case .joined(let invitation) = state.progress { record.invitation = invitation }
        return host.writing(.record, record.text)
    }

    var recoverySteps: [Step] {
        host.files[.identity] == recovery.text
            ? [] : [.write(.recovery, recovery.text), .write(.identity, recovery.text)]
    }

    // MARK: k3s' files

    /// The changes that k3s must have before it can start on the store. The last one connects it.
    var k3sConnection: [Step] {
        let unwanted = [HostFile.k3sOneServer, .k3sVolatile].filter { !k3sOptions.contains($0) }
        let connection = servesK3s ? host.writing(.k3sTLS, HostFile.k3sTLS.fixedText) : []
        let timers: String? = isOneOfSeveral ? elections.fileText : nil
        let electing: [Step] = timers.map { host.writing(.k3sElections, $0) } ?? host.removing([.k3sElections])
        let shared: [Step] = host.inheriting(servesK3s ? k3sSettings : SharedSettings())
        return shared + electing + host.removing(unwanted) + connection
    }

    /// The changes that need the running stores.
    var k3sAdditions: [Step] {
        k3sOptions.flatMap { host.writing($0, $0.fixedText) } + host.removing([.k3sSocket, .k3sCluster, .k3sSQLite])
    }

    private var k3sOptions: [HostFile] {
        guard case .single(let keepsLeasesInMemory) = service else { return [] }
        return keepsLeasesInMemory ? [.k3sOneServer, .k3sVolatile] : [.k3sOneServer]
    }

    /// Returns the steps that write k3s' drop-in and token file. The token file is removed once k3s has the token in
    /// its own directory, because it would undo a rotation.
    func tokenSteps(keepingDirectory: Bool) -> [Step] {
        // A k3s that asks for etcd never opens SQLite, whose block shows the remedy. So the drop-in logs the remedy.
        // The path passes through the double quotes of the shell, inside the single quotes of systemd.
        let path = host.layout.path(.k3sTLS).replacing(bytes: [
            "\"": #"\\""#, "`": #"\\`"#, "\\": #"\\\\"#, "$": #"\\$$"#, "'": #"\'"#, "%": "%%", "\n": #"\n"#,
        ])
        let remedy =
            "ExecStartPre=-/bin/sh -c '[ -e \"\(path)\" ] || echo k3s has lost its settings for "
            + "Martlet, which has its data. Run: martletctl setup'\n"
        let timers: String = isOneOfSeveral ? elections.variables : ""
        let common = HostFile.k3sDropInText(martletctl: host.installation.martletctl)
        let unit = common + (host.k3s.asksForEtcd ? remedy : "") + timers
        let dropIn = servesK3s ? host.writing(.k3sDropIn, unit) : []

        let isNeeded = servesK3s && (host.k3s.token == nil || !keepingDirectory) && !recovery.k3sToken.isEmpty
        let text = Settings(["K3S_TOKEN": recovery.k3sToken]).text
        return dropIn + (isNeeded ? host.writing(.k3sToken, text) : host.removing([.k3sToken]))
            + host.removing([.k3sEarlierToken])
    }

    /// Returns the saved server settings that this host should get; nil if it has its settings already.
    private static func transfer(_ inherited: RecoveryFile?, _ situation: HostSituation, on host: HostFacts)
        -> ServerTransfer?
    {
        // A k3s that was reinstalled has lost its settings and files.
        let servers = situation.keepsStore && !host.isK3sAttached ? host.store?.contents?.servers ?? [] : []
        let record =
            situation.isInherited ? inherited?.server : ServerRecord.choose(from: servers, for: host.memberName)
        let takesManifests = situation != .joined && (situation == .restored || record?.name == host.memberName)
        return record.map { ServerTransfer(record: $0, host: host, takesManifests: takesManifests) }
    }

    private static func sharedSettings(
        _ request: SetupRequest, _ inherited: RecoveryFile?, _ transfer: ServerTransfer?, _ situation: HostSituation,
        on host: HostFacts
    ) -> SharedSettings {
        let isNew = situation == .empty || situation == .joined
        var wanted = transfer?.record.shared ?? (isNew ? SharedSettings() : host.k3s.inheritedShared)
        if transfer == nil {
            wanted.entries.merge(SharedSettings(inherited?.k3sSettings.mapValues { [$0] } ?? [:]).entries) { $1 }
        }
        if situation == .restored { wanted.entries.merge(inherited?.dataSettings ?? [:]) { $1 } }

        let handMade = host.k3s.handMadeShared.entries
        let prefersHandMade = request.keepsK3sSettings || transfer != nil || situation == .joined
        wanted.entries = wanted.entries.filter { key, value in
            guard let handMadeValue = handMade[key] else { return true }

            // k3s exits if it gets a list of networks twice, so an equal value is dropped. An unresolved conflict
            // stays, so that the doctor reports it.
            return handMadeValue != value && !prefersHandMade
        }
        return wanted
    }
}
