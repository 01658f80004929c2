import Testing

@testable import MartletHostPlans

extension ModelHost {
    /// Runs the steps, and then undoes each as `Step.undo` says, in the order of the real rollback.
    func rolledBack(after steps: ArraySlice<Step>) -> ModelHost {
        var host = self
        var history: [(step: Step, before: ModelHost)] = []
        for step in steps {
            history.append((step, host))
            host.apply(step)
        }

        for (step, before) in history.reversed() {
            host.undo(step, to: before)
        }

        for case .unit(let unit) in steps.map(\.undo) {
            host.apply(.disable(unit))
            host.found.enabled.formUnion(found.enabled.intersection([unit]))
            host.found.running.formUnion(found.running.intersection([unit]))
        }
        return host
    }

    private mutating func undo(_ step: Step, to before: ModelHost) {
        switch step.undo {
        case .file(let file):
            apply(before.found.files[file].map { .write(file, $0) } ?? .remove(file))
        case .path(let path):
            installed[path] = before.installed[path]
            found.attachments[path] = before.found.attachments[path]
            for index in found.handMade.indices where found.handMade[index].file == path {
                found.handMade[index] = before.found.handMade[index]
            }
        case .block(.sqlite):
            if before.found.k3s.isSQLiteBlocked { apply(.blockSQLite) }
        case .block(.etcd):
            if before.found.k3s.isEtcdBlocked { apply(.blockEtcd) }
        case .recordedByStep: moveBack(step, to: before)
        case .unit, .withNewStore, .unneeded: break
        case .impossible: Issue.record("\(step) comes before the point of no return")
        }
    }

    /// Does what the undo does that the real step records.
    private mutating func moveBack(_ step: Step, to before: ModelHost) {
        switch step {
        case .moveAsideStore:
            stored = before.stored
            found.store = before.found.store
        case .placeStore: found.disks = before.found.disks
        case .moveAsideK3s, .moveAsideK3sKeys:
            moveBack(.moveAsideEtcd, to: before)
            sqlite = before.sqlite
            found.k3s.token = before.found.k3s.token
            found.k3s.hasSQLite = before.found.k3s.hasSQLite
            found.k3s.isSQLiteBlocked = before.found.k3s.isSQLiteBlocked
        case .moveAsideEtcd:
            etcd = before.etcd
            found.k3s.etcd = before.found.k3s.etcd
            found.k3s.isEtcdBlocked = before.found.k3s.isEtcdBlocked
        case .moveAsideManifests: found.k3s.manifests = before.found.k3s.manifests
        case .exportSQLite: apply(.blockSQLite)
        case .claimRestore: break
        default: Issue.record("the model has no undo for \(step)")
        }
    }
}
