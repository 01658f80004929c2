import MartletDiagnosis
import Testing

@testable import MartletDoctor

/// The doctor's commands in a pod of the chart.
@Suite struct OwnPodTests {
    @Test(arguments: [
        (Rule.quorumAtRisk, "systemctl restart martlet", "kubectl -n a describe pod my-store-1"),
        (.quorumLost, "systemctl start martlet", "kubectl -n a get pods,pvc -l app=my-store"),
        (.quorumLost, "journalctl -u martlet -n 100", "kubectl -n a logs --tail 100 my-store-1"),
        (.corrupt, "martletctl member remove 1", "kubectl -n a delete pvc/data-my-store-1 pod/my-store-1"),
        (.diskSpace, "martletctl defrag", "kubectl -n a exec my-store-0 -- martletctl defrag"),
        (.diskStalled, "journalctl -k -n 100", "journalctl -k -n 100"),
    ])
    func commandsUseKubectl(rule: Rule, command: String, expected: String) throws {
        let environment = ["ETCD_STATEFULSET_NAMESPACE": "a", "POD_NAME": "my-store-0"]
        let pod = OwnPod(environment: { environment[$0] })
        let finding = Finding(.critical, rule, "", why: "", remedy: "", command: command, member: "my-store-1")

        #expect(pod?.adapted(finding).command == expected)
    }

    @Test(arguments: [Rule.unreachable, .quorumLost, .quorumAtRisk, .memberDown])
    func aDeadNodeGoesBeforeItsVolume(rule: Rule) throws {
        let environment = ["ETCD_STATEFULSET_NAMESPACE": "a", "POD_NAME": "my-store-0"]
        let pod = OwnPod(environment: { environment[$0] })
        let finding = Finding(.critical, rule, "", why: "", remedy: "", command: "systemctl start martlet")

        let remedy: String = try #require(pod).adapted(finding).remedy

        #expect(remedy.hasPrefix("If a pod's node is dead for good, switch it off, and run `kubectl delete node"))
    }

    @Test func anotherPodKeepsTheUsualCommands() {
        let pod = OwnPod(environment: { ["POD_NAME": "etcd-0"][$0] })
        #expect(pod == nil)
    }
}
