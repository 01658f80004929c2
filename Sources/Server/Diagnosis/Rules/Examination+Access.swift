import MartletPrimitives

/// The rules for clients' certificates, the URLs in the member list, and members that respond but do not participate.
extension Examination {
    /// True if members join with tokens, and get their certificates from the cluster.
    var hasOwnAuthority: Bool { cluster.members.contains { $0.report?.access.hasOwnAuthority == true } }

    mutating func checkAccess() {
        var seen: [ClientCertificateReport] = []
        for member in cluster.members {
            guard let report = member.report else { continue }
            for client in report.access.expiringClients where !seen.contains(client) {
                seen.append(client)
                let origin = client.address.isEmpty ? "" : " at \(client.address)"
                checkClientCertificate(
                    client, of: "the client \"\(client.name)\"\(origin)",
                    hasOwnAuthority: report.access.hasOwnAuthority,
                    now: report.time)
            }

            about(member) {
                $0.checkRenewal(member, report)
                if !$0.checkPeerURLs(member) { $0.checkParticipation(member, report) }
            }
        }

        about(cluster.members.first { !$0.responds }) { $0.checkSilentMove() }
    }

    // MARK: Certificates

    /// Adds a finding if a client's certificate has expired or expires soon.
    ///
    /// - Parameter directory: The directory of the client's files, if the caller knows it.
    package mutating func checkClientCertificate(
        _ client: ClientCertificateReport, of owner: String, directory: String? = nil, hasOwnAuthority: Bool,
        now: Double
    ) {
        guard client.expiresSoon(now: now) else { return }

        let secondsLeft = Double(client.endTime) - now
        let expiry =
            secondsLeft > 0
            ? "expires in \(Wording.duration(secondsLeft))" : "expired \(Wording.duration(-secondsLeft)) ago"

        var remedy =
            "Renew it with kubeadm certs renew, or as below, where CA_FOLDER contains the CA, FOLDER contains the "
            + "certificates, and HOST stands for all names and addresses of their host. The client must "
            + "then connect again:"
        var command = "martlet-certificates --ca CA_FOLDER FOLDER HOST"
        if hasOwnAuthority, client.name == "root" {
            remedy =
                "A voter renews the administrator's certificate, but not your copy of it. Copy the files again from a "
                + "voter's host (VOTER) into the directory of your copy:"
            command = "scp 'VOTER:/var/lib/martlet/pki/*' \(Self.word(directory, otherwise: "DIRECTORY"))"
        } else if hasOwnAuthority {
            remedy =
                "Run this on the client's host, with the administrator's certificate. --out-dir is the directory with "
                + "the client's certificate. The client must then connect again:"
            command =
                "martletctl certificate issue \(Self.word(client.name, otherwise: "NAME")) "
                + "--out-dir \(Self.word(directory, otherwise: "DIRECTORY")) --renew"
        }

        add(
            secondsLeft < Limits.certificateCriticalSeconds ? .critical : .warning,
            directory == nil ? .clientCertificateEnds : .certificateEnds, "The certificate of \(owner) \(expiry).",
            why: "A client with an expired certificate cannot connect. A wrong clock has the same effect.",
            remedy: remedy, command: command)
    }

    private mutating func checkRenewal(_ member: ObservedMember, _ report: MemberReport) {
        guard !report.access.renewalFault.isEmpty else { return }
        add(
            .warning, .renewalFails, "\(member.title) cannot renew its certificates: \(report.access.renewalFault).",
            why: "Its certificates will expire, and it may not start again.",
            remedy: "If a file is damaged, put back a copy of it. If its directory cannot be written, make it "
                + "writable. The member's log has the details:",
            command: "journalctl -u \(service) -n 100")
    }

    /// Returns `text` if it is safe as one word of a shell command, and otherwise the placeholder. Clients choose their
    /// own names, so a name may contain anything.
    private static func word(_ text: String?, otherwise placeholder: String) -> String {
        guard let text, !text.isEmpty, !text.hasPrefix("-"),
            text.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "-_.:@/,[]%".contains($0)) })
        else { return placeholder }
        return text
    }

    // MARK: Addresses

    /// Returns whether the member is configured with other peer URLs than the member list has.
    private func hasMoved(_ member: ObservedMember) -> Bool {
        let given = member.report?.access.givenPeerURLs ?? []
        return !given.isEmpty && !member.peerURLs.isEmpty && given != member.peerURLs.sorted()
    }

    /// Returns whether the member's host lacks the IP address of `url`.
    private func isForeign(_ url: String, to member: ObservedMember) -> Bool {
        // A container never has the address of its machine.
        member.isContainer || member.report?.access.foreignURLs.contains(url) == true
    }

    /// Returns whether another member has a connection that it has dialled at `url`.
    private func isDialled(_ url: String, of member: ObservedMember) -> Bool {
        let borrowers = member.report?.access.borrowers ?? []
        return cluster.members.contains {
            !borrowers.contains($0.id) && $0.report?.access.dialledURLs.contains(url) == true
        }
    }

    /// Adds a finding if the other members do not reach a member at its recorded peer URLs. Such a member is cut off,
    /// or works only through connections that it opens for them or through `--moved-members`. Returns whether it added
    /// one.
    private mutating func checkPeerURLs(_ member: ObservedMember) -> Bool {
        let access = member.report?.access ?? AccessReport()

        // Members of 0.3.0 and members without a console do not tell what they dial.
        let others = cluster.members.filter { $0.id != member.id }
        let areDialledURLsKnown = others.contains {
            $0.report?.access.dialledURLs.isEmpty == false || cluster.newest?.leader == ""
        }
        let isUnused = areDialledURLsKnown && !member.peerURLs.contains { isDialled($0, of: member) }
        let isUnreachable = !access.borrowers.isEmpty || (hasMoved(member) && isUnused)
        guard isUnreachable else { return false }

        addDeadPeerURL(member.peerURLs.joined(separator: ","), of: member, "The other members do not reach it there")
        return true
    }

    /// Finds a moved member that does not respond, but to which a peer with `--moved-members` is connected. Without a
    /// leader, the moved member cannot record its new URL.
    private mutating func checkSilentMove() {
        let silent = cluster.members.filter { !$0.responds }
        let known = cluster.members.flatMap { $0.peerURLs + ($0.report?.access.givenPeerURLs ?? []) }

        // A member that cannot connect to the silent one knows nothing of its address.
        let witnesses = cluster.members.compactMap(\.report).filter { report in
            !report.peerFailures.contains { $0.member == silent.first?.id }
        }
        let dialled = witnesses.flatMap(\.access.dialledURLs)
        let unknown = Set(dialled.filter { $0.contains(":") }).subtracting(known)

        guard silent.count == 1, unknown.count == 1, let url = unknown.first else { return }
        add(
            .warning, .peerURLDead, "\(silent[0].title) does not respond, but another member is connected to \(url).",
            why: "That URL is not recorded, so only a member with --moved-members connects to it.",
            remedy: "If it is the new URL of \(silent[0].title), record it:",
            command: "martletctl member update \(silent[0].id) --peer-urls=\(Self.word(url, otherwise: "URL"))")
    }

    private mutating func addDeadPeerURL(_ url: String, of member: ObservedMember, _ evidence: String) {
        var remedy =
            "Open the port in the firewall, and compare the URL with the member's --listen-peer-urls. On its host, "
            + "this shows where it listens:"
        var command = "ss -ltnp | grep \(service)"
        var evidence = evidence
        if member.report?.access.givenPeerURLs.contains(where: { isForeign($0, to: member) }) == true {
            if !member.isContainer { evidence += ", and its host does not have the address that it advertises" }
            (remedy, command) = newAddress(of: member)
        } else if hasMoved(member), cluster.newest?.leader == "" {
            remedy =
                "If the others have moved too, run this on one member's host, with the name and the new peer URL of "
                + "each other member as NAME=URL:"
            command =
                "echo ETCD_MOVED_MEMBERS=NAME=URL,NAME=URL >>/etc/default/\(service) && systemctl restart \(service)"
        } else if hasMoved(member) {
            let given = Self.word(member.report?.access.givenPeerURLs.joined(separator: ","), otherwise: "URL")
            remedy = "Record the peer URLs that the member has now:"
            command = "martletctl member update \(member.id) --peer-urls=\(given)"
        }

        let effect =
            member.isLearner
            ? "The learner should not become a voter until the others reach it there"
            : "Two members with this problem cannot connect to each other"
        add(
            .warning, .peerURLDead, "The recorded peer URL of \(member.title), \(url), does not work.",
            why: "\(evidence). \(effect).", remedy: remedy, command: command)
    }

    /// Reports the recorded URLs of responding members to which the caller could not connect. The caller may be behind
    /// a firewall or a forwarded port, so without further evidence the finding is only a note.
    ///
    /// - Parameter failures: The reason for each URL at which the connection failed.
    /// - Parameter reached: The URLs that accepted a connection.
    package mutating func checkRecordedURLs(failures: [String: String], reached: Set<String>) {
        let reachesClients = cluster.members.contains { $0.clientURLs.contains(where: reached.contains) }
        for member in cluster.members where member.responds {
            about(member) { $0.checkRecordedURLs(of: member, failures: failures, reachesClients: reachesClients) }
        }
    }

    private mutating func checkRecordedURLs(
        of member: ObservedMember, failures: [String: String], reachesClients: Bool
    ) {
        for url in member.clientURLs {
            guard let reason = failures[url] else { continue }
            let restart = (
                remedy: "Unless a firewall is the cause, correct --advertise-client-urls on its host, and run:",
                command: "systemctl restart \(service)"
            )
            let advice = isForeign(url, to: member) ? newAddress(of: member) : restart
            add(
                reachesClients ? .warning : .note, .clientURLDead,
                "The recorded client URL of \(member.title), \(url), accepts no connection from this host: \(reason).",
                why: "Commands with --cluster, and clients that follow the list of members, fail there.",
                remedy: advice.remedy, command: advice.command)
        }

        let problem = "The recorded peer URL of \(member.title), "
        let isReported = findings.contains { $0.isOf(.peerURLDead) && $0.member == member.title }
        guard !isReported else { return }

        for url in member.peerURLs where !isDialled(url, of: member) {
            guard let reason = failures[url] else { continue }
            if hasMoved(member) || isForeign(url, to: member) && cluster.members.count > 1 {
                addDeadPeerURL(url, of: member, "It accepts no connection from this host: \(reason)")
            } else if cluster.members.count > 1 || member.report?.access.givenPeerURLs.isEmpty == false {
                let update = (
                    remedy: "Unless a firewall is the cause, record a peer URL that works, in place of URL:",
                    command: "martletctl member update \(member.id) --peer-urls=URL"
                )
                let advice = isForeign(url, to: member) ? newAddress(of: member) : update
                add(
                    .note, .peerURLDead, problem + "\(url), accepts no connection from this host: \(reason).",
                    why: "Other members may be unable to connect to it there.", remedy: advice.remedy,
                    command: advice.command)
            }
        }
    }

    // MARK: Members that take no part

    private mutating func checkParticipation(_ member: ObservedMember, _ report: MemberReport) {
        // Other rules explain a cluster without a leader, and a recovery.
        guard let newest = cluster.newest, !newest.leader.isEmpty, !report.isRecovering else { return }

        let lacksData = report.appliedIndex == 0 && newest.appliedIndex > 0
        if report.leader.isEmpty || lacksData {
            let state = report.appliedIndex == 0 ? "has no data yet" : "follows no leader"
            add(
                .warning, .memberApart, "\(member.title) responds, but \(state).",
                why: "It gets no new writes, and its clients wait.",
                remedy: "Unless it has just started, read the reason on its host:",
                command: "journalctl -u \(service) -n 100")
        } else if member.isLearner, report.access.hasOwnAuthority {
            add(
                .warning, .learnerWaits, "\(member.title) has joined, but does not vote yet.",
                why: "It does not count for the quorum, and further members cannot join until it votes.",
                remedy:
                    "It votes when it has caught up and the others have connected to it. Its log says what is missing:",
                command: "journalctl -u \(service) -n 100")
        }
    }
}
