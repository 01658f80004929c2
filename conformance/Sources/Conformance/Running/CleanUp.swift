import MartletEtcdAPI
import MartletTransport
import MartletWire

/// Removes what cases have left in a store. Ignores errors, because the server may be broken. Each function runs in a
/// new task, because a cancelled task cannot make calls.
struct CleanUp: Sendable {
    let target: Target

    /// Deletes the keys under a prefix. The guard applies here too, because a broken store may list other keys.
    func deleteKeys(under prefix: String, isAPIServer: Bool) async {
        let context = CaseContext(target: target, prefix: prefix, level: .v34, isAPIServer: isAPIServer)
        await Task {
            // An API server never deletes a range, so a store that serves only Kubernetes need not support that.
            if isAPIServer { return await context.deleteObjects() }
            _ = try? await context.delete("", isPrefix: true)
        }.value
    }

    func revoke(_ leases: Set<Int64>) async {
        let context = CaseContext(target: target, prefix: "", level: .v34, access: .owned)
        await Task {
            for lease in leases {
                do throws(RPCStatus) { _ = try await context.revoke(lease) } catch {
                    if error.isOutage { return }
                }
            }
        }.value
    }

    /// Clears all alarms that a failed case may have left.
    func disarm() async {
        await Task {
            var request = Etcdserverpb_AlarmRequest()
            let raised: Etcdserverpb_AlarmResponse? = try? await target.call(Method(.alarm), request)

            for alarm in raised?.alarms ?? [] {
                request.action = .deactivate
                request.memberID = alarm.memberID
                request.alarm = alarm.alarm
                let _: Etcdserverpb_AlarmResponse? = try? await target.call(Method(.alarm), request)
            }
        }.value
    }
}
