import Testing

@testable import MartletHostPlans

/// A command on a host.
struct Situation: Sendable, CustomTestStringConvertible {
    enum Command: Sendable {
        case setup(@Sendable (inout SetupRequest) -> Void = { _ in })
        case invite(replacing: String? = nil)
        case join
        case restore(@Sendable (inout BackupFacts) -> Void = { _ in })
        case leave
        case leaveTo(K3sDatastore)
    }

    let testDescription: String
    let host: ModelHost
    let command: Command

    init(_ title: String, _ host: ModelHost, _ command: Command) {
        testDescription = title
        self.host = host
        self.command = command
    }

    func plan(on found: HostFacts) throws(PlanRefusal) -> HostPlan {
        switch command {
        case .setup(let change):
            var request = SetupRequest()
            change(&request)
            return try .setup(request, on: found)
        case .invite(let name): return try .invite(replacing: name, address: nil, seconds: 60, on: found)
        case .join: return try .join(ModelHost.invitation, SetupRequest(), on: found)
        case .restore(let change):
            var request = RestoreRequest()
            request.key = ModelHost.recoveryFile

            var backup = BackupFacts()
            backup.location = "/mnt/nas/martlet"
            backup.cluster = ClusterFacts(uid: "backup")
            backup.hasK3sData = true
            backup.k3sToken = "theirs"
            backup.newestSeconds = found.now
            change(&backup)

            return try .restore(request, from: backup, on: found)
        case .leave: return try .leave(on: found)
        case .leaveTo(let datastore): return try .leave(to: datastore, on: found)
        }
    }
}
