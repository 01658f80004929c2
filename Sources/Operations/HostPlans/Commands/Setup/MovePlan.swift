/// The plan of `setup` for a member that must find its peers, because its own or their addresses have changed.
extension HostPlan {
    /// Nil unless the member has to find the others before anything else can be done.
    static func move(_ request: SetupRequest, on host: HostFacts) throws(PlanRefusal) -> HostPlan? {
        guard host.record != nil, let store = host.store, store.isEnrolled, !store.others.isEmpty,
            host.state.progress.leavesDataAlone, request.startsAfresh != true
        else {
            guard request.movedMembers.isEmpty else {
                throw PlanRefusal("--moved is for a member of a cluster of several members")
            }
            return nil
        }

        let moved = try movedMembers(request.movedMembers, among: store.others)
        let areAllRecorded = moved.allSatisfy(store.others.contains)
        if store.hasQuorum, areAllRecorded { return nil }

        try host.checkHandMadeSettings()
        var member = try MemberSettings(request, isShared: true, role: host.state.role, on: host)
        let recorded = store.own.flatMap { MemberURL.host(of: $0.peerURL) }.flatMap {
            MemberURL.isLoopback($0) ? nil : $0
        }
        let differsFromSettings = member.peerURL != host.settings[Settings.peerURL]
        let differsFromMemberList = recorded != nil && recorded != member.address
        let hasMoved = differsFromSettings || differsFromMemberList
        guard hasMoved || !moved.isEmpty else { return nil }
        if !moved.isEmpty {
            let entries = moved.map { "\($0.name)=\($0.peerURL)" }
            member.claim(Settings([Settings.movedMembers: entries.joined(separator: ",")]))
        }

        var plan = HostPlan()
        let address = member.address ?? ""
        if hasMoved, !store.hasQuorum {
            plan.tell("store", "this host has the new address \(address), and reaches no majority")
        }
        plan.tell("store", "start it as \(member.name) at \(address), and look for the other members")
        if store.hasQuorum { plan.tell("", "While another member is missing, that restart pauses writes for seconds.") }

        let all = store.others.map { "\($0.name.isEmpty ? "NAME" : $0.name)=ADDRESS" }.joined(separator: ",")
        var advice =
            "This host is ready at \(address), and its member keeps looking for its peers. If the router has given the "
            + "other hosts new addresses too, run `martletctl setup` on each of them. "
            + (moved.isEmpty
                ? "One host must be told where the others are now: here that is `martletctl setup --moved \(all)`"
                : "The cluster serves again as soon as most hosts have done so")
        if let container = store.others.first(where: \.isContainer) {
            advice += ". If the machine of \(container.title) has moved, recreate its container with the new address"
        }

        var setupRequest = request
        setupRequest.movedMembers = []
        // The member's settings keep only the name and the address, so the user must repeat any other flags.
        var unused = request
        unused.name = nil
        unused.address = nil
        if unused.savedText != nil { advice += ". Afterwards, run here: \(unused.command)" }

        // Nothing is undone, because the old address is gone, and the other hosts need this member to find them.
        plan.steps =
            member.steps + host.enabling(.martlet) + [.findMembers(advice: advice), .setUp(setupRequest, expected: [])]
        return plan
    }

    /// Returns the steps that check the outcome of `--moved`. Without a majority, `Step.findMembers` is that check.
    static func awaitingMoved(_ request: SetupRequest, on host: HostFacts) throws(PlanRefusal) -> [Step] {
        guard let store = host.store, store.hasQuorum else { return [] }
        return try movedMembers(request.movedMembers, among: store.others).map { .awaitMoved($0) }
    }

    /// Returns the members that entries of the form NAME=ADDRESS name, with their new peer URLs.
    private static func movedMembers(_ entries: [String], among others: [StoreFacts.Member]) throws(PlanRefusal)
        -> [StoreFacts.Member]
    {
        var moved: [StoreFacts.Member] = []
        for entry in entries {
            let words = entry.split(separator: "=").map { String($0) }
            guard words.count == 2, words[1] != "ADDRESS",
                words[1].allSatisfy({ $0.isLetter || $0.isNumber || "-.:".contains($0) }),
                words[1].count(where: { $0 == ":" }) != 1
            else { throw PlanRefusal("--moved takes each member's name and new address, such as store-1=10.0.0.21") }

            // After a power cut, the store's file may not have the name of a new member yet.
            guard var other = others.first(where: { $0.name == words[0] }) ?? others.first(where: \.name.isEmpty) else {
                let names = others.map(\.title).joined(separator: ", ")
                throw PlanRefusal("--moved: no other member is named \(words[0]); the others are: \(names)")
            }

            let port: Int = other.isStoreOnly ? MemberURL.port(of: other.peerURL) : 2380
            other.name = words[0]
            other.peerURL = MemberURL.make(words[1], port: port)
            moved.append(other)
        }
        return moved
    }
}

extension HostFacts {
    /// The address in the member's settings, if this host does not have it: it has moved, or its disk is a copy.
    package var lostAddress: String? {
        guard let address = settings[Settings.peerURL].flatMap(MemberURL.host), MemberURL.isNumeric(address),
            !MemberURL.isLoopback(address), !addresses.isEmpty, !addresses.contains(address)
        else { return nil }
        return address
    }

    /// True if the member's settings advertise an address that other hosts can reach.
    var hasNetworkPeerURL: Bool {
        settings[Settings.peerURL].flatMap(MemberURL.host).map(MemberURL.isLoopback) == false
    }

    /// False if the name and the address in the member's settings may be another host's.
    var hasOwnSettings: Bool { lostAddress == nil && store?.isCopy != true }

    /// Throws if this host's disk was copied from a member that runs.
    func checkNoCopy() throws(PlanRefusal) {
        guard store?.isCopy == true else { return }
        throw PlanRefusal(
            "this host's disk is a copy of \(store?.own?.title ?? "a member"), which runs elsewhere. To make it a "
                + "further member, run `martletctl invite` on a member, and its command here. `martletctl leave` only "
                + "moves the copy's data aside"
        )
    }
}
