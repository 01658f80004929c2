import Glibc
import MartletClient
import MartletDoctor
import MartletHost
import MartletHostPlans
import MartletToolSupport
import NIOConcurrencyHelpers

/// The endpoints to which a command cannot connect. A command's own error is often only a timeout, so these failures
/// are printed before it, with what to check. Any thread may use this type.
enum ConnectionFailures {
    private struct Failure {
        let endpoint: String
        var reason: String
        var isPrinted = false
    }

    private static let failures = NIOLockedValueBox<[Failure]>([])
    private static let printsAtOnce = NIOLockedValueBox(false)

    /// Prints new failures at once from now on. This is for a command that retries forever, and so never reports an
    /// error.
    static func printAsTheyHappen() { printsAtOnce.withLockedValue { $0 = true } }

    /// Stores the latest failure of an endpoint. A timeout does not replace an earlier reason, because a timeout is
    /// less informative.
    static func note(_ endpoint: Endpoint, _ error: ClientError) {
        let isTimeout = [": timed out", ": i/o timeout"].contains(where: error.message.hasSuffix)
        failures.withLockedValue { failures in
            let name = endpoint.description
            if let index = failures.firstIndex(where: { $0.endpoint == name }) {
                if !isTimeout { failures[index].reason = error.message }
            } else {
                failures.append(Failure(endpoint: name, reason: error.message))
            }
        }

        if printsAtOnce.withLockedValue({ $0 }) { printNew() }
    }

    /// Forgets the failure of an endpoint that has now accepted a connection.
    static func noteSuccess(_ endpoint: Endpoint) {
        let name = endpoint.description
        failures.withLockedValue { $0.removeAll { $0.endpoint == name } }
    }

    /// Prints the failures to stderr, unless `error` comes from a server, which proves that a connection worked.
    static func explain(_ error: CommandError) {
        if !error.message.hasPrefix("etcdserver: ") { printNew() }
    }

    /// Prints the failures that were not printed yet.
    static func printNew() {
        let new = failures.withLockedValue { failures in
            defer { for index in failures.indices { failures[index].isPrinted = true } }
            return failures.filter { !$0.isPrinted }
        }

        for failure in new {
            Output.error("cannot connect to \(failure.endpoint): \(failure.reason)")
            Output.error("  " + advice(for: failure.reason))
        }

        // The host's record exists but is unreadable, so the command could not use the endpoint that it names.
        if !new.isEmpty, !standsInForEtcd, access(HostRecord.path, F_OK) == 0, access(HostRecord.path, R_OK) != 0 {
            Output.error("  To reach the member of this host, run the command with sudo.")
        }
    }

    /// What a user should check after a connection has failed for `reason`.
    static func advice(for reason: String) -> String {
        var containerLog: String? = OwnPod(environment: Environment.value)?.logCommand
        if OwnContainer(environment: Environment.value) != nil { containerLog = "docker logs martlet" }
        let statusCommand = containerLog ?? "systemctl status martlet"
        let logCommand = containerLog ?? "journalctl -u martlet"

        let causes: [(signs: [String], advice: String)] = [
            (
                ["connection refused", "no such file or directory"],
                "Check that the member is running (\(statusCommand)), and that --endpoints or "
                    + "ETCDCTL_ENDPOINTS names one of its client URLs."
            ),
            (["permission denied"], "Check that this user may open the socket: run the command with sudo."),
            ([": lookup "], "Check the host name in --endpoints or ETCDCTL_ENDPOINTS, and this machine's DNS."),
            (
                ["wants TLS", "want TLS"],
                "Check that the endpoint begins with https://, and pass --cacert, --cert and --key."
            ),
            (
                ["TLS: "],
                "Check that the member serves https:// there, that --cacert, --cert and --key are this cluster's "
                    + "files, and that the clocks are right."
            ),
        ]
        return causes.first { $0.signs.contains { reason.contains($0) } }?.advice
            ?? "Check that the address is right, the host is up, and no firewall blocks the port. A member that has just "
            + "started responds only when a majority is running: see \(logCommand)."
    }
}
