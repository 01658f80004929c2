import Testing

@testable import MartletHostPlans

@Suite("The place of the backups in the plans") struct BackupPlacementTests {
    private static let nas = "/mnt/nas/martlet"

    private func words(_ plan: HostPlan) -> String {
        let reports = plan.steps.compactMap { step -> Line? in
            guard case .report(let line) = step else { return nil }
            return line
        }
        return (plan.summary + reports).map(\.description).joined(separator: " ")
            .split(whereSeparator: \.isWhitespace).joined(separator: " ")
    }

    private func setup(_ location: String?, on host: HostFacts) throws -> HostPlan {
        var request = SetupRequest()
        request.backupLocation = location
        return try .setup(request, on: host)
    }

    @Test("the record keeps the mount point until the location changes")
    func mountPoint() {
        var directory = DirectoryFacts()
        directory.mountPoint = "/mnt/nas"
        var host = ModelHost.single.changed { $0.found.directories[Self.nas] = directory }.after {
            try setup(Self.nas, on: $0)
        }

        host = host.changed { $0.found.directories = [:] }.after { try setup(nil, on: $0) }
        #expect(host.found.record?.backupMount == "/mnt/nas")

        #expect(host.after { try setup("s3://bucket", on: $0) }.found.record?.backupMount == "")
    }

    @Test("a restore from a copy says that the backups leave their disk", arguments: ["/root/copy", nas])
    func displaced(location: String) throws {
        let restore = Situation("", .bare, .restore { $0.location = location })
        let isDisplaced = location != Self.nas
        #expect(words(try restore.plan(on: restore.host.found)).contains("meant for \(Self.nas)") == isDisplaced)

        let host = restore.host.after { try restore.plan(on: $0) }.after { try setup(nil, on: $0) }
        #expect(host.found.record?.meantLocation == (isDisplaced ? Self.nas : ""))

        for chosen in [Self.nas, HostPath.localBackups] {
            #expect(host.after { try setup(chosen, on: $0) }.found.record?.meantLocation == "")
        }
    }

    @Test("join says so if each host keeps its own backups", arguments: [HostPath.localBackups, nas])
    func split(location: String) throws {
        var invitation = ModelHost.invitation
        invitation.settings[Settings.location] = location
        let host = ModelHost.bare.changed { $0.found.responding = [ModelHost.partner.peerURL] }

        let plan = try HostPlan.join(invitation, SetupRequest(), on: host.found)
        #expect(words(plan).contains("only of the periods") == (location != Self.nas))
    }

    @Test("a new location or receiver on one host names the others")
    func others() throws {
        var request = SetupRequest()
        request.backupLocation = Self.nas
        request.notifyURL = "https://ntfy.example/secret"
        let member = ModelHost.member(beside: [ModelHost.partner, ModelHost.third]).found

        let text = words(try .setup(request, on: member))
        #expect(text.contains("on pi2 and pi3: martletctl setup --backup-to \(Self.nas) --notify URL"), "\(text)")

        #expect(!words(try .setup(request, on: ModelHost.single.found)).contains("other hosts"))
        #expect(!words(try setup(nil, on: member)).contains("other hosts"))
    }
}
