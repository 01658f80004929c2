import MartletHost
import MartletHostPlans
import MartletToolSupport

extension HostPlan {
    /// Throws if the plan changes a unit, and systemd cannot reload, as on a full `/run`. Neither the plan nor its
    /// rollback could then start what it has stopped.
    func checkReload() throws {
        guard steps.contains(where: \.changesUnit) else { return }

        do { try Program.run(["systemctl", "daemon-reload"]) } catch {
            throw CommandError.failure(
                "nothing was changed, because systemd cannot reload its units: \(error)\n"
                    + "If /run is full, delete or truncate what `du -ahx /run | sort -h | tail` shows, and repeat "
                    + "this command.")
        }
    }
}

extension Step {
    fileprivate var changesUnit: Bool {
        switch self {
        case .write(let file, _), .remove(let file): file.isOfSystemd
        case .enable, .disable, .keepFromBoot, .retireK3s, .stop, .start(.k3s): true
        case .startMember, .startMemberAtNewAddress, .startVolatileStore, .findMembers: true
        default: false
        }
    }
}
