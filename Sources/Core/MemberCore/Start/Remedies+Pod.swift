import MartletPrimitives
import MartletStateMachine

/// The remedies for a pod of a StatefulSet. It has no shell in which to move files, and no flags of its own.
extension Remedies {
    private static let page = #"on the manual's page "Martlet with Helm""#
    private static let restoringPods = #"follow "Restore a backup" \#(page)"#

    /// Returns nil if the usual text suits a pod too, or if the remedy is only for clusters with join tokens.
    func textForPod(_ remedy: Remedy) -> String? {
        switch remedy {
        case .rebuild(let member): "If the other members are ready and have the data, \(replacingVolume(of: member))"
        case .restore: "To continue, \(Self.restoringPods)"
        case .restoreOrRebuild, .nameCluster:
            "If the other members are ready and have the data, \(replacingVolume(of: nil)). Otherwise "
                + Self.restoringPods
        case .allowRepair: "Remove the flag auto-repair=false, and delete the pod"
        case .keepOrRebuild, .chooseCluster, .followDescendant:
            "Keep the claim data-\(name), which may have the only copy of its writes. To choose the data to continue "
                + "with, follow \"A majority is lost\" \(Self.page)"
        case .followRestore:
            "To join the restored cluster, which gives up the writes that its backup lacks, \(replacingVolume(of: nil))"
        case .findDataOrBootstrap:
            "If you have a backup, \(Self.restoringPods). To create an empty cluster, stop all members, delete their "
                + "claims, and start them again"
        case .addMember:
            "Run `martletctl member add \(shellWord(name)) --peer-urls URL` in a ready pod, with this pod's peer URL"
        case .startAsNewMember, .retireOldMachine:
            "An earlier pod \(name) may still run on a node that Kubernetes has lost. Stop it, or switch that node off"
        case .restart, .startOthers, .recoverOrBootstrap, .keepOrJoin, .makeAuthority, .putFileBack, .putKeyBack,
            .shrinkFirst:
            nil
        }
    }

    private func replacingVolume(of member: ClusterMember?) -> String {
        var pod: String = name
        if let member, !member.name.isEmpty { pod = member.name }
        return "replace its volume with `kubectl -n \(namespace) delete pvc/data-\(pod) pod/\(pod)`"
    }
}
