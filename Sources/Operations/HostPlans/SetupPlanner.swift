extension HostPlan {
    /// The plan of `setup`. On a host that has all that is asked for, it only checks.
    package static func setup(_ request: SetupRequest, on host: HostFindings) throws(Refusal) -> HostPlan {
        try SetupPlanner(request, on: host).plan
    }
}

/// Decides what the host shall have, and compares that with what it has.
struct SetupPlanner {
    static let leaseAdvice =
        "The Leases move to disk, and their revision falls. Afterwards restart the pods that watch Leases, or reboot "
        + "every node: such pods hang without an error."

    let request: SetupRequest
    let host: HostFindings
    let source: DataSource
    let member: MemberSettings
    let location: String
    let recovery: RecoveryFile
    /// The files of the inherited settings that this host lacks.
    private let newAttachments: [String: String]

    init(_ request: SetupRequest, on host: HostFindings) throws(Refusal) {
        try host.checkHandMadeSettings()
        try Self.checkURLs(of: request)
        let source = try DataSource(request, on: host)
        let inherited = host.unfinished?.hasInheritance == true ? host.recoveryFile(.inheritance) : request.key
        let secrets = try Secrets(request, inherited: inherited, source: source, on: host)
        let hasOthers = source == .store && host.store?.others.isEmpty == false
        if hasOthers, host.store?.isEnrolled != true {
            throw Refusal(
                "this member is of a cluster without join tokens, which you manage by hand: \(HostPath.manual)")
        }
        var member = try MemberSettings(request, isShared: request.isGrowing || hasOthers, on: host)
        member.claim(inherited?.settings ?? Settings())
        let location =
            request.backupLocation ?? inherited?.settings[Settings.location] ?? host.settings[Settings.location]
            ?? HostPath.localBackups
        member.backUp(to: location, for: secrets.recipients)
        var recovery = secrets.file
        recovery.settings = member.effective.shared
        for path in Settings.attachments.compactMap({ recovery.settings[$0] }) {
            recovery.attachments[path] = inherited?.attachments[path] ?? host.attachments[path]
        }
        self.request = request
        self.host = host
        self.source = source
        self.member = member
        self.location = location
        self.recovery = recovery
        newAttachments = recovery.attachments.filter { host.attachments[$0.key] != $0.value }
        try check()
    }

    private static func checkURLs(of request: SetupRequest) throws(Refusal) {
        for (flag, url) in [("--notify", request.notifyURL ?? ""), ("--heartbeat", request.heartbeatURL ?? "")] {
            let isURL = (url.hasPrefix("http://") || url.hasPrefix("https://")) && !url.contains(where: \.isWhitespace)
            guard url.isEmpty || isURL else {
                throw Refusal("\(flag) takes a URL that begins with https:// or http://")
            }
        }
    }

    private func check() throws(Refusal) {
        if isNewLocation { try host.checkLocation(location) }
        try host.checkPorts()
        if source == .sqlite { try host.checkSQLiteLibrary() }
        if source == .store, host.isK3sOnSQLite, recovery.k3sToken.isEmpty, host.store?.contents?.hasK3sData != false {
            throw Refusal("k3s needs the token of the store's cluster: give the recovery file with --key FILE")
        }
    }

    // MARK: What the host shall have

    /// False under another API server.
    private var servesK3s: Bool {
        guard source == .store, !hasK3s, !host.isK3sAttached else { return true }
        guard let contents = host.store?.contents else { return host.record == nil || isResumed }
        return contents.hasK3sData || !contents.hasKubernetesData
    }

    private var hasK3s: Bool { host.installed.contains(.k3s) }
    private var isSingle: Bool { servesK3s && member.address == nil }
    private var keepsLeasesInMemory: Bool { isSingle && host.k3s.canKeepLeasesInMemory }
    private var isNewLocation: Bool { location != host.record?.backupLocation || request.backupLocation != nil }
    private var isResumed: Bool { host.unfinished != nil }
    private var isInherited: Bool { host.unfinished?.hasInheritance == true }

    /// True if k3s' folder belongs to another cluster than the one that it gets.
    private var setsK3sAside: Bool {
        switch source {
        case .sqlite: false
        case .nothing: host.k3s.token != nil || host.k3s.hasSQLite
        case .store:
            host.isK3sOnSQLite || host.k3s.token.map { !recovery.k3sToken.isEmpty && $0 != recovery.k3sToken } == true
        }
    }

    private var leasesLeaveMemory: Bool {
        let wereInMemory = host.files[.k3sVolatile] != nil || host.store?.contents?.hasVolatileMark == true
        return source == .store && wereInMemory && !keepsLeasesInMemory
    }

    private var k3sConnection: [Step] { servesK3s ? host.writing(.k3sTLS, HostFile.k3sTLS.fixedText) : [] }

    private var k3sRemovals: [Step] {
        host.removing((isSingle ? [] : [.k3sOneServer]) + (keepsLeasesInMemory ? [] : [.k3sVolatile]))
    }

    private var k3sAdditions: [Step] {
        let files: [HostFile] = (isSingle ? [.k3sOneServer] : []) + (keepsLeasesInMemory ? [.k3sVolatile] : [])
        return files.flatMap { host.writing($0, $0.fixedText) } + host.removing([.k3sSocket, .k3sCluster])
    }

    /// Once k3s has the token in its folder, this file would only undo a rotation.
    private var tokenSteps: [Step] {
        let isNeeded = (host.k3s.token == nil || setsK3sAside) && host.k3s.handMadeToken == nil
        guard servesK3s, isNeeded, !recovery.k3sToken.isEmpty else { return host.removing([.k3sToken]) }
        let head =
            "# Written by martletctl. After `k3s token rotate`, run `martletctl setup`, which removes this file.\n"
        return host.writing(.k3sToken, head + Self.yamlLine("token", recovery.k3sToken))
    }

    private var k3sSharedSteps: [Step] {
        let lacking = recovery.k3sSettings.filter { host.k3s.sharedSettings[$0.key] == nil }.sorted { $0.key < $1.key }
        guard servesK3s, !lacking.isEmpty else { return host.removing([.k3sShared]) }
        let head = "# Written by martletctl: all servers of this cluster need these settings.\n"
        return host.writing(.k3sShared, head + lacking.map { Self.yamlLine($0.key, $0.value) }.joined())
    }

    private static func yamlLine(_ name: String, _ value: String) -> String {
        let escaped: String = value.map { $0 == "'" ? "''" : "\($0)" }.joined()
        return "\(name): '\(escaped)'\n"
    }

    private var recordSteps: [Step] {
        var record = HostRecord()
        record.backupLocation = location
        record.identityFile = HostFile.identity.rawValue
        record.notifyURL = recovery.notifyURL
        record.heartbeatURL = recovery.heartbeatURL
        record.recoveryFile = HostFile.recovery.rawValue
        record.k3sToken = recovery.k3sToken
        record.invitation = host.record?.invitation ?? ""
        if case .joined(let invitation) = host.unfinished { record.invitation = invitation }
        if case .restored = host.unfinished { record.invitation = "" }
        return host.writing(.record, record.text)
    }

    private var recoverySteps: [Step] {
        host.files[.identity] == recovery.text
            ? [] : [.write(.recovery, recovery.text), .write(.identity, recovery.text)]
    }

    private var restartsMember: Bool {
        source != .store || !member.steps.isEmpty || host.store?.contents == nil || host.store?.isEnrolled != true
            || isResumed && !isInherited
    }

    private var restartsK3s: Bool {
        let changesFiles = !(k3sConnection + k3sSharedSteps + k3sRemovals + k3sAdditions).isEmpty
        return source != .store || isResumed || setsK3sAside || changesFiles
    }

    // MARK: The plan

    var plan: HostPlan {
        var plan = HostPlan()
        describe(in: &plan)
        let changes = dataSteps + memberSteps + k3sSteps
        plan.steps = preparations
        if !changes.isEmpty { plan.steps += [.mark(firstMark)] + changes }
        plan.steps += checks
        return plan
    }

    private var firstMark: Unfinished {
        switch source {
        case .sqlite: .importing
        case .nothing: .emptying
        case .store where isInherited || host.unfinished == .founding: host.unfinished ?? .changing
        case .store: .changing
        }
    }

    /// The steps that can fail for reasons outside this host come first.
    private var preparations: [Step] {
        var steps: [Step] = []
        if isNewLocation || isInherited, !member.effective.hasBucket {
            // Trouble with the next backups must not keep a restored cluster down.
            steps.append(.prepareFolder(location, mayFail: isInherited))
        }
        if isNewLocation, member.effective.hasBucket, newAttachments.isEmpty, !isInherited {
            steps.append(.checkBucket(member.effective.shared, mayFail: false))
        }
        let (notify, heartbeat) = (request.notifyURL ?? "", request.heartbeatURL ?? "")
        if !notify.isEmpty || !heartbeat.isEmpty {
            steps.append(.sendTestMessage(notifyURL: notify, heartbeatURL: heartbeat))
        }
        return steps
    }

    private var dataSteps: [Step] {
        var steps = restartsK3s ? host.stopping([.k3s]) : []
        steps += recoverySteps
        if source != .store {
            steps += host.stopping([.volatileStore, .martlet])
            if host.store != nil || host.record != nil || isResumed { steps.append(.setAsideStore) }
        }
        // The token is recorded before k3s' folder goes, and before k3s can start on the store.
        if source == .sqlite { steps.append(.importSQLite) }
        steps += recordSteps
        if setsK3sAside { steps.append(.setAsideK3s) }
        if !setsK3sAside, isInherited, host.k3s.token != nil { steps.append(.setAsideK3sKeys) }
        steps += tokenSteps + k3sSharedSteps + k3sRemovals + k3sConnection
        return steps + (source == .store ? [] : [.mark(.founding)])
    }

    private var memberSteps: [Step] {
        var steps: [Step] = newAttachments.sorted { $0.key < $1.key }.map { .writeAttachment(path: $0, text: $1) }
        steps += host.disabling([.backupTimer] + (keepsLeasesInMemory ? [] : [.volatileStore]))
        steps += member.steps + host.enabling(.martlet)
        if restartsMember {
            steps.append(.startMember(source == .store && host.store?.isEnrolled == true ? nil : .clusterInit))
        }
        if keepsLeasesInMemory {
            steps += host.enabling(.volatileStore)
            if restartsK3s || !host.running.contains(.volatileStore) { steps.append(.startVolatileStore) }
        } else if host.store?.contents?.hasVolatileMark ?? (source == .store) {
            steps.append(.delete(key: HostKey.volatileMark))
        }
        if makesKeyOfCluster { steps.append(.put(key: HostKey.recipient, value: host.freshKey.recipient)) }
        steps += host.enabling(.doctorTimer)
        if host.installed.contains(.doctorTimer), !host.running.contains(.doctorTimer) {
            steps.append(.start(.doctorTimer))
        }
        return steps
    }

    private var makesKeyOfCluster: Bool { recovery.keys == [host.freshKey] && host.store?.others.isEmpty == false }

    private var k3sSteps: [Step] {
        k3sAdditions + (hasK3s && restartsK3s ? host.enabling(.k3s) + [.start(.k3s)] : [])
    }

    private var checks: [Step] {
        let leases = keepsLeasesInMemory ? "; Leases in memory" : ""
        let state = source == .sqlite ? "imported" : "serves"
        var steps: [Step] = [
            .checkClosed, .report(Line("store", "\(state); closed to other users; starts at boot\(leases)")),
        ]
        if hasK3s, restartsK3s || host.running.contains(.k3s) {
            let state = restartsK3s ? "restarted" : "runs"
            let undo = source == .sqlite ? ". To undo: martletctl leave" : ""
            steps += [
                .checkK3s, .report(Line("k3s", "\(state), and its writes arrive here\(undo)")),
            ]
        } else if servesK3s {
            let state = hasK3s ? "is stopped. It uses this store when it starts" : "uses this store once you install it"
            steps.append(.report(Line("k3s", state)))
        }
        if leasesLeaveMemory { steps.append(.report(Line("", Self.leaseAdvice))) }
        steps += [.mark(nil)] + host.removing([.inheritance])
        // An outage of the location must not keep a cluster from growing, or from coming back.
        if !isInherited, !request.isGrowing { steps.append(.trialRestore(member.effective.shared)) }
        // A bucket's keys are secrets, which a host that joins gets only with the data.
        if isInherited, member.effective.hasBucket {
            steps.append(.checkBucket(member.effective.shared, mayFail: true))
        }
        return steps + recoveryAdvice.map { .report(Line("", $0)) }
    }

    private var recoveryAdvice: [String] {
        let path = HostFile.recovery.rawValue
        // A host that joins gets the file of the host that has invited it.
        if case .joined = host.unfinished { return [] }
        guard !recoverySteps.isEmpty else {
            return request.isGrowing || host.files[.recovery] == nil
                ? [] : ["Keep a copy of \(path) on another machine."]
        }
        let content = recovery.k3sToken.isEmpty ? "the backups' key" : "the backups' key and k3s' token"
        let others = "On the other members, run `martletctl setup --key FILE` with that file."
        return ["Copy \(path) to another machine. It has \(content)."] + (makesKeyOfCluster ? [others] : [])
    }

    private func describe(in plan: inout HostPlan) {
        let stopsK3s = restartsK3s && host.running.contains(.k3s)
        let k3s = host.k3s.version.isEmpty ? "" : host.k3s.version + " "
        if source != .store, host.store != nil { plan.tell("store", "set its present data aside") }
        if source == .sqlite { plan.tell("k3s", "\(k3s)on SQLite: stop it, and import its data. Pods keep running") }
        if setsK3sAside { plan.tell("k3s", "set its present cluster aside") }
        if source != .sqlite, stopsK3s { plan.tell("k3s", "restart it. Pods keep running") }
        if restartsMember {
            let reach = member.address.map { "for the members at \($0)" } ?? "for this host"
            plan.tell("store", "start it as \(member.name), \(reach), with TLS only")
        }
        for (file, names) in member.takenOver {
            plan.tell("store", "take over \(names.joined(separator: ", ")) from \(file)")
        }
        if isNewLocation { plan.tell("backups", "to \(location)") }
        if leasesLeaveMemory { plan.tell("", Self.leaseAdvice) }
        let replacesData = setsK3sAside || source != .store && host.store != nil
        let closesPorts = host.record == nil && host.running.contains(.martlet)
        if stopsK3s || replacesData || closesPorts { plan.question = stopsK3s ? "Stop k3s and go on?" : "Go on?" }
    }
}

extension HostFindings {
    /// Throws if the service cannot keep backups there.
    func checkLocation(_ location: String) throws(Refusal) {
        if location.hasPrefix("s3://") { return try checkCurlLibrary() }
        guard location.hasPrefix("/"), !location.contains(where: \.isNewline) else {
            throw Refusal("the backup location must be a folder or s3://BUCKET/PREFIX")
        }
        let parts = location.split(separator: "/")
        let hidden = ["usr", "boot", "efi", "etc", "home", "root", "tmp", "var/tmp", "run", "dev", "var/lib/martlet"]
        if let top = hidden.first(where: { parts.starts(with: $0.split(separator: "/")) }) {
            throw Refusal("the service keeps no backups below /\(top): choose a folder below /mnt or /srv")
        }
        if let problem = folders[location]?.problem { throw Refusal(problem) }
    }

    func checkPorts() throws(Refusal) {
        guard let port = takenPorts.first else { return }
        throw Refusal("another program listens on port \(port), which Martlet needs: `ss -ltnp` names it")
    }

    func checkCurlLibrary() throws(Refusal) {
        guard hasCurlLibrary else { throw Refusal("backups in a bucket need libcurl: apt-get install libcurl4") }
    }

    func checkSQLiteLibrary() throws(Refusal) {
        guard hasSQLiteLibrary else { throw Refusal("SQLite's library is missing: apt-get install libsqlite3-0") }
    }
}
